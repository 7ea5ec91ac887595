package rollout

import (
	"strings"
	"testing"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/run/health"
)

func TestWhichMembersABackupHasCompared(t *testing.T) {
	// A member is + if it has confirmed the backup, and - if it has not.
	for witnesses, want := range map[string]string{"+++": "abc", "+-+": "ac", "+--": "", "+": "a"} {
		var members []facts.Member
		var m manifest.Manifest
		for i, mark := range witnesses {
			name := string(rune('a' + i))
			members = append(members, facts.Member{Name: name, Endpoint: "http://" + name})
			m.Witnesses = append(m.Witnesses, manifest.Witness{Endpoint: "http://" + name})
			if mark == '-' {
				m.Witnesses[i].Err = "no response"
			}
		}
		if got := strings.Join(health.Names(confirmed(members, m)), ""); got != want {
			t.Errorf("%s: %q, want %q", witnesses, got, want)
		}
	}
}
