package cli

import (
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/runner"
	"theseus/upgrade/internal/rollout"
)

func TestNewCAIsALastResort(t *testing.T) {
	s := &survey{file: "p.yaml", asked: "https://a:1"}
	if text := (&hostView{why: errKeyNotCopied}).remarks(s); strings.Contains(text, "rotate-ca") {
		t.Errorf("a host has a login:\n%s", text)
	}
	text := (&hostView{why: errors.New("expired"), expired: true}).remarks(s)
	if !strings.Contains(text, "are lost, run theseus cluster tls rotate-ca") {
		t.Errorf("an expiry does not show that a key is lost:\n%s", text)
	}
}

func TestDefaultPeerURLIsNoLogin(t *testing.T) {
	m := surveyed{Member: &pb.Member{PeerURLs: []string{"http://localhost:2380"}}}
	if !strings.Contains(m.how(), "--ssh user@HOST") {
		t.Error(m.how())
	}
}

func TestRefusalHasNoOldSummary(t *testing.T) {
	var out strings.Builder
	v := verb{Call: &runcli.Call{Stdout: &out, Stderr: &out}}
	err := v.result(rollout.Summary{Result: rollout.Ended}, &runner.Stop{Block: true, What: "no program"})
	if text := out.String(); err == nil || strings.Contains(text, "done") || !strings.Contains(text, "no program") {
		t.Errorf("%v:\n%s", err, text)
	}
}
