package chart

import "testing"

// TestBackupRetention renders as Argo CD does, which cannot tell an upgrade from an installation. Without a
// value, the chart must leave the decision to the program, which sees the archive.
func TestBackupRetention(t *testing.T) {
	const variable = "THESEUS_BACKUP_DEFAULT_KEEP"
	with := func(keep string) string { return render(t, "--set", "backup.enabled=true,backup.keep="+keep) }
	expect(t, with(""), []string{variable}, []string{"--keep"})
	expect(t, with("all"), nil, []string{variable, "--keep"})
	expect(t, with("daily=3"), []string{"--keep=daily=3"}, []string{variable})
}
