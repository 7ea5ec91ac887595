package upgrade

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"theseus/internal/ops/commands/console"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// fromPage begins a verb from the console's page, twice, and ends the console at once: the
// verb is carried out once, and to its end.
func (l *live) fromPage(verb, want string) {
	l.t.Helper()
	c, err := console.New(console.Options{Reach: l.inv.Reach(), Listen: "127.0.0.1:0", Anyone: console.Writes, Inventory: l.file, Program: l.bin})
	if err != nil {
		l.t.Fatal(err)
	}
	over := make(chan error, 1)
	go func() { over <- c.Run(context.Background()) }()
	ask := func(status int, form url.Values) string {
		l.t.Helper()
		r, err := http.Get(c.URL() + "/upgrade/" + verb)
		if form != nil {
			r, err = http.PostForm(c.URL()+"/upgrade/"+verb, form)
		}
		if err != nil {
			l.t.Fatal(err)
		}
		defer func() { _ = r.Body.Close() }()
		text, err := io.ReadAll(r.Body)
		if err != nil || r.StatusCode != status {
			l.t.Fatalf("%s: %d, want %d: %v\n%s", verb, r.StatusCode, status, err, text)
		}
		return string(text)
	}
	seq := regexp.MustCompile(`name="seq" value="(\d+)"`).FindStringSubmatch(ask(http.StatusOK, nil))
	if seq == nil {
		l.t.Fatalf("%s is not offered", verb)
	}
	ask(http.StatusConflict, url.Values{"seq": {"1"}})
	ask(http.StatusOK, url.Values{"seq": {seq[1]}})
	ask(http.StatusConflict, url.Values{"seq": {seq[1]}})
	c.Close()
	if err := <-over; err != nil {
		l.t.Error(err)
	}
	inv, err := inventory.Load(l.file)
	if err != nil {
		l.t.Fatal(err)
	}
	if err := cluster.Eventually(l.t, func(context.Context) error {
		now, err := rollout.Follow(inv, l.file)
		if err == nil && now.State != want {
			err = fmt.Errorf("%s: %s, want %s", now.State, now.Said, want)
		}
		if err == nil && strings.Count(now.Said, "$ theseus upgrade "+verb) != 1 {
			err = fmt.Errorf("%s was not what was run: %s", verb, now.Said)
		}
		return err
	}); err != nil {
		l.t.Fatal(err)
	}
}

// TestConsole ends the hold from the page of the console, and takes all members back.
func TestConsole(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	l := start(t, cluster.Etcd(t, "3.4"), cluster.Theseus(t), nil)
	l.must("apply")
	l.fromPage("finish", "done")
	l.versions("Theseus")
	l.fromPage("rollback", "rolled back")
	l.versions("3.4.")
}
