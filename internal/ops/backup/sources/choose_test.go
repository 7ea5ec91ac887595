package sources

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestChoice(t *testing.T) {
	broken := errors.New("broken")
	states := map[string]State{
		"leader": {Leader: true}, "down": {Err: broken},
		"behind": {Err: ErrNoQuorum, Index: 5}, "ahead": {Err: ErrNoQuorum, Index: 9},
	}
	probe := func(ctx context.Context, endpoint string) State {
		if endpoint == "silent" {
			<-ctx.Done()
		}
		return states[endpoint]
	}
	for _, c := range []struct {
		endpoints, tried string
		allowStale       bool
		err              error
	}{
		{"leader first second", "first", false, nil},
		{"silent down behind leader", "leader", false, nil},
		{"leader faulty", "faulty leader", false, nil},
		{"differs leader", "differs", false, broken},
		{"behind ahead", "", false, ErrNoQuorum},
		{"behind down ahead", "ahead(stale)", true, nil},
		{"ahead leader", "leader", true, nil},
		{"ahead faulty", "faulty", true, broken},
	} {
		synctest.Test(t, func(t *testing.T) {
			var tried []string
			take := func(endpoint string, stale bool) error {
				if stale {
					endpoint += "(stale)"
				}
				tried = append(tried, endpoint)
				return map[string]error{"faulty": Fault{broken}, "differs": broken}[endpoint]
			}
			began := time.Now()
			choice := Choice{Endpoints: strings.Fields(c.endpoints), AllowStale: c.allowStale, Probe: probe, Take: take}
			err := choice.Run(t.Context())
			if got := strings.Join(tried, " "); got != c.tried || !errors.Is(err, c.err) || time.Since(began) > grace {
				t.Errorf("%+v: tried %q in %s: %v", c, got, time.Since(began), err)
			}
		})
	}
}
