package podimage

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/coreos/go-semver/semver"

	"theseus/version"
)

// program returns an ELF file with one segment.
func program(machine elf.Machine, segment elf.ProgType) []byte {
	header := elf.Header64{Machine: uint16(machine), Version: 1, Phoff: 64, Phentsize: 56, Phnum: 1}
	copy(header.Ident[:], elf.ELFMAG+"\x02\x01\x01")
	file, _ := binary.Append(nil, binary.LittleEndian, header)
	file, _ = binary.Append(file, binary.LittleEndian, elf.Prog64{Type: uint32(segment)})
	return file
}

func TestOnlyStaticProgramsAreTaken(t *testing.T) {
	static := program(elf.EM_AARCH64, elf.PT_LOAD)
	for _, content := range [][]byte{static, program(elf.EM_AARCH64, elf.PT_INTERP), []byte("#!/bin/bash\n"), nil} {
		want := bytes.Equal(content, static)
		image := Image{Program: content, Shell: content}
		if archive, err := image.Archive(); bytes.Contains(archive, []byte(`"architecture":"arm64"`)) != want {
			t.Errorf("%q as the program: %v", content, err)
		}
		if slices.ContainsFunc(image.files(), func(e entry) bool { return e.header.Name == "bin/sh" }) != want {
			t.Errorf("%q as the shell: want it in the image: %t", content, want)
		}
	}
}

func TestTagSortsBelowReleases(t *testing.T) {
	_, tag, _ := strings.Cut(Name(strings.Repeat("0", 64)), "/etcd:")
	if released := semver.New(version.Current.String() + "-theseus.0.6.0"); !semver.New(tag).LessThan(*released) {
		t.Errorf("kubeadm would not go from %s to %s", tag, released)
	}
}
