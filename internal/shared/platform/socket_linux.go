//go:build linux && !portable

package platform

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// OwnsSocket reports whether a user holds the TCP socket of this machine that is connected from one address to
// another. It returns false if that cannot be determined. Root in another container counts as another user.
func OwnsSocket(_ context.Context, uid int, from, to netip.AddrPort) bool {
	for range 3 { // a reading can skip rows while other sockets are closed
		owner, inode := findSocket("/proc/net/tcp", from, to)
		if inode == "" {
			owner, inode = findSocket("/proc/net/tcp6", asIPv6(from), asIPv6(to))
		}
		if inode != "" {
			return owner == strconv.Itoa(uid) && (uid != 0 || heldUnderOwnRoot(inode))
		}
	}
	return false
}

func asIPv6(a netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom16(a.Addr().As16()), a.Port())
}

// findSocket ignores a socket that its process has closed: the table gives that inode 0 and, wrongly, user 0.
func findSocket(table string, from, to netip.AddrPort) (uid, inode string) {
	const uidField, inodeField = 7, 9
	file, err := os.Open(table)
	if err != nil {
		return "", ""
	}
	defer func() { _ = file.Close() }()
	ends := ": " + tableAddress(from) + " " + tableAddress(to) + " "
	for rows := bufio.NewScanner(file); rows.Scan(); {
		if !strings.Contains(rows.Text(), ends) {
			continue
		}
		if fields := strings.Fields(rows.Text()); len(fields) > inodeField && fields[inodeField] != "0" {
			return fields[uidField], fields[inodeField]
		}
	}
	return "", ""
}

func tableAddress(a netip.AddrPort) string {
	var text []byte
	for word := range slices.Chunk(a.Addr().AsSlice(), 4) {
		text = fmt.Appendf(text, "%08X", binary.NativeEndian.Uint32(word))
	}
	return fmt.Sprintf("%s:%04X", text, a.Port())
}

// heldUnderOwnRoot reports whether a process with our root directory holds a socket. Pods on the host's network
// share its loopback address and often its user 0, but not its files.
func heldUnderOwnRoot(inode string) bool {
	own, err := os.Stat("/")
	if err != nil {
		return false
	}
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, process := range processes {
		if root, err := os.Stat(process + "/root"); err != nil || !os.SameFile(root, own) {
			continue
		}
		descriptors, _ := os.ReadDir(process + "/fd") // none if the process has ended
		for _, d := range descriptors {
			if target, _ := os.Readlink(process + "/fd/" + d.Name()); target == "socket:["+inode+"]" {
				return true
			}
		}
	}
	return false
}
