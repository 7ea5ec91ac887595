package installs

import (
	"strconv"
	"strings"
	"testing"
)

// BenchmarkLoneOutage reports for how long the only member of a cluster is down.
func BenchmarkLoneOutage(b *testing.B) {
	var restart, migrate, rollback float64
	for range b.N {
		s := install(b, debianDefault, 0)
		s.machines[0].Run("systemctl restart etcd")
		restart += s.lastOutage()
		s.migrate()
		migrate += s.lastOutage()
		s.operator.Run("theseus upgrade rollback --yes")
		rollback += s.lastOutage()
		s.expectEtcd()
		s.machines[0].Lose()
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(restart/float64(b.N), "s/restart")
	b.ReportMetric(migrate/float64(b.N), "s/migrate")
	b.ReportMetric(rollback/float64(b.N), "s/rollback")
}

// lastOutage returns the seconds from the unit's last stop to its next start, which it reports once the member serves.
func (s *site) lastOutage() float64 {
	s.t.Helper()
	journal := s.machines[0].Run("journalctl --sync && journalctl --quiet --unit etcd --identifier systemd --output short-unix")
	var stopping, started float64
	for line := range strings.Lines(journal) {
		stamp, text, _ := strings.Cut(line, " ")
		seconds, err := strconv.ParseFloat(stamp, 64)
		if err != nil {
			s.t.Fatalf("a line of the journal has no time: %q", line)
		}
		if strings.Contains(text, ": Stopping ") {
			stopping = seconds
		}
		if strings.Contains(text, ": Started ") {
			started = seconds
		}
	}
	if stopping == 0 || started < stopping {
		s.t.Fatalf("the journal shows no restart:\n%s", journal)
	}
	return started - stopping
}
