package review

import (
	"path"
	"slices"
	"strings"

	"theseus/internal/finding"
	"theseus/internal/lazy"
)

// These rules are about where a member's data is stored, and when it may be removed.

var (
	// volatilePath matches the places that are in memory, or emptied at boot.
	volatilePath = lazy.Regexp(`(?i)^(/(private/)?(tmp|dev/shm|run|var/run)|%[tT]|\$\{?(TMPDIR|RUNTIME_DIRECTORY|XDG_RUNTIME_DIR)\}?|\$\(mktemp[^)]*\))(/|$)`)
	// doubtfulPath matches the places that often are: old files in /var/tmp are deleted, and
	// /mnt/resource is Azure's temporary disk.
	doubtfulPath = lazy.Regexp(`(?i)^/(var/tmp|mnt/resource)(/|$)|ram[-_]?disk|ramfs|tmpfs|ephemeral`)
)

const persistentStorage = "keep the data on persistent storage"

// volatile reports whether the host path dir may not survive a reboot.
func (s judge) volatile(l *launch, dir string, line int) bool {
	dir = s.plain(dir)
	switch {
	case volatilePath().MatchString(path.Clean(dir)) || path.IsAbs(dir) && within(dir, l.inMemory...):
		s.add(finding.DataMoved, line, dir+" is on storage that a reboot clears", persistentStorage)
	case doubtfulPath().MatchString(dir):
		s.addAs(finding.DataMoved, Warn, line, dir+" looks like temporary storage, which a reboot or a cleanup job may clear", persistentStorage)
	default:
		return false
	}
	return true
}

// hostDirs judges the directories of a member that does not run in a container.
func (s judge) hostDirs(l *launch) {
	for _, name := range []string{"data-dir", "wal-dir"} {
		d, ok := l.get(name)
		switch {
		case !ok && name == "data-dir" && !l.part && l.home != "":
			s.volatile(l, l.home, l.line)
		case ok && known(d.value) && !path.IsAbs(d.value) && l.home != "":
			s.volatile(l, path.Join(l.home, d.value), d.line)
		case ok:
			s.volatile(l, d.value, d.line)
		}
	}
}

// durable reports whether a container has any mount that could keep its data.
func (l *launch) durable() bool {
	return slices.ContainsFunc(l.mounts, func(m mount) bool { return !m.ephemeral && !m.readOnly })
}

// memoryMounts returns the directories on which a script mounts a file system in memory.
func (r *script) memoryMounts() (dirs []string) {
	for i := range r.commands {
		c := &r.commands[i]
		if c.name() != "mount" || !c.has("tmpfs", "ramfs", "--types=tmpfs") {
			continue
		}
		for _, w := range c.arguments() {
			if path.IsAbs(w.text) {
				dirs = append(dirs, w.text)
			}
		}
	}
	return dirs
}

// startsMember reports whether a command starts etcd, directly or through a supervisor.
func startsMember(c *command) bool {
	switch c.name() {
	case "systemctl", "service", "rc-service", "supervisorctl", "docker", "podman", "nerdctl", "docker-compose":
		return c.start != nil || c.has("start", "restart", "up") && strings.Contains(c.raw, "etcd")
	}
	return isEtcd(c.name())
}

// replacesMember reports whether the data that wipe removes is that of a member being replaced:
// between the same two starts, the script removes a member and adds one. A wipe that is repeated
// for several hosts needs a removal that is too.
func (r *script) replacesMember(wipe *command) bool {
	at, found := slices.BinarySearchFunc(r.commands, wipe.order, func(c command, order int) int { return c.order - order })
	if !found {
		return false
	}
	const reach = 200 // commands on either side
	first, last := at, at
	for first > max(0, at-reach) && !startsMember(&r.commands[first-1]) {
		first--
	}
	for last < min(len(r.commands), at+reach) && !startsMember(&r.commands[last]) {
		last++
	}
	removed, added := false, false
	for i := first; i < last; i++ {
		c := &r.commands[i]
		if c.name() != "etcdctl" || !c.has("member") {
			continue
		}
		added = added || c.has("add")
		removed = removed || c.has("remove") && !slices.ContainsFunc(wipe.loops, func(l *loop) bool {
			return l.together && !l.unsure || !l.hosts && !slices.Contains(c.loops, l)
		})
	}
	return removed && added
}
