package embed

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// TestUnitNeverGivesUp checks the section too: systemd ignores the setting anywhere else.
func TestUnitNeverGivesUp(t *testing.T) {
	text, err := os.ReadFile("../packaging/files/theseus.service")
	if err != nil {
		t.Fatal(err)
	}
	if unit, _, _ := strings.Cut(string(text), "\n[Service]\n"); !strings.Contains(unit, "\nStartLimitIntervalSec=0\n") {
		t.Errorf("the unit has a start limit:\n%s", unit)
	}
}

// TestLoneMemberWithoutItsData starts a member on loopback with the variables of the packaged unit, and by hand.
func TestLoneMemberWithoutItsData(t *testing.T) {
	unit, err := os.ReadFile("../packaging/files/theseus.service")
	noError(t, err)
	service := regexp.MustCompile(`(?m)^Environment=(.*)$`).FindStringSubmatch(string(unit))[1:]
	wipe := func(m *cluster.Member) { noError(t, os.RemoveAll(m.Dir)) }
	rename := func(m *cluster.Member) { m.Name, m.Dir = "renamed", filepath.Join(filepath.Dir(m.Dir), "renamed") }
	for name, c := range map[string]struct {
		env     []string
		change  func(*cluster.Member)
		blocked string
	}{
		"wiped service":   {service, wipe, "has already been bootstrapped"},
		"renamed service": {service, rename, "set --data-dir to"},
		"wiped by hand":   {nil, wipe, ""},
		"renamed by hand": {nil, rename, ""},
	} {
		t.Run(name, func(t *testing.T) {
			m := cluster.New(t, cluster.Options{Env: c.env}).Members[0]
			m.Stop()
			record := m.Dir + ".birth"
			c.change(m)
			m.Start()
			if c.blocked != "" {
				noError(t, cluster.Eventually(t, func(context.Context) error {
					if !strings.Contains(m.Log(), c.blocked) {
						return errors.New("the member is not blocked")
					}
					return nil
				}))
				if _, err := os.Stat(filepath.Join(m.Dir, "member")); err == nil {
					t.Error("the blocked member has created data")
				}
				noError(t, os.Remove(record)) // as its message says
			}
			m.WaitHealthy()
		})
	}
}
