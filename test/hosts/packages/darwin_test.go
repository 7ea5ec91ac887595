package packages

import (
	"debug/macho"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestDarwinArchives checks what can be checked without a Mac.
func TestDarwinArchives(t *testing.T) {
	for arch, cpu := range map[string]macho.Cpu{"amd64": macho.CpuAmd64, "arm64": macho.CpuArm64} {
		t.Run(arch, func(t *testing.T) {
			file, dir := madeFor(t, "darwin", arch+".tar.gz"), t.TempDir()
			run(t, "tar", "-xzf", file, "-C", dir, "--strip-components=1")
			program, err := macho.Open(filepath.Join(dir, "bin/theseus"))
			check(t, err)
			defer program.Close()
			if program.Cpu != cpu || program.Type != macho.TypeExec {
				t.Errorf("the program is %v for %v", program.Type, program.Cpu)
			}
			// Newer releases of macOS refuse a program without a UUID.
			const uuidCommand = 0x1b
			isUUID := func(l macho.Load) bool { return program.ByteOrder.Uint32(l.Raw()) == uuidCommand }
			if !slices.ContainsFunc(program.Loads, isUUID) {
				t.Error("the program has no UUID")
			}
			if !strings.Contains(read(t, filepath.Join(filepath.Dir(file), "SHA256SUMS")), filepath.Base(file)) {
				t.Error("SHA256SUMS lacks the archive")
			}
		})
	}
}
