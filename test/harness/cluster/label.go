package cluster

import (
	"testing"

	"golang.org/x/sys/unix"
)

// Label gives a file an extended attribute, which stands for an SELinux label. The result checks that the file of that
// name still has it.
func Label(t testing.TB, file string) (check func()) {
	t.Helper()
	const name, value = "user.label", "bin_t"
	if err := unix.Setxattr(file, name, []byte(value), 0); err != nil {
		Missing(t, "needs a file system with extended attributes: %v", err)
	}
	return func() {
		t.Helper()
		got := make([]byte, len(value))
		if _, err := unix.Getxattr(file, name, got); err != nil || string(got) != value {
			t.Errorf("%s has lost its extended attribute: %q, %v", file, got, err)
		}
	}
}
