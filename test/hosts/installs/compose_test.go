package installs

import (
	"testing"

	"theseus/test/harness/tier"
)

const inProject = "cd /home/admin/store && "

// expectUpToDate checks that Compose accepts its file, and re-creates nothing.
func (s *site) expectUpToDate() {
	s.t.Helper()
	h := s.machines[0]
	before := h.Run("docker ps -q")
	out := h.Run(inProject + "docker-compose up -d")
	if h.Run("docker ps -q") != before {
		s.t.Fatalf("Compose has re-created a member:\n%s", out)
	}
}

func TestComposeWithEntrypointScripts(t *testing.T) {
	tier.Need(t, tier.Long)
	s := install(t, composeScripted, 0)
	h := s.machines[0]
	const file = inProject + "cat docker-compose.yml"
	before := h.Run(file)
	s.migrateAndReboot()
	s.expectUpToDate()
	s.operator.Run("theseus upgrade rollback --yes")
	s.expectEtcd()
	s.expectUpToDate()
	if after := h.Run(file); after != before {
		t.Fatalf("the rollback has left:\n%s", after)
	}

	s.operator.Run("theseus upgrade apply --yes && theseus upgrade finish --yes")
	s.expectUpToDate()
	h.Run(inProject + "docker-compose down && docker image prune -af")
	s.expectMentions(s.operator.Run("! theseus cluster start 2>&1"), "theseus upgrade image")
	s.operator.Run("! theseus upgrade image 2>&1")
	h.Run("sh -eu /srv/install/scripted-image.sh /srv/etcd/etcd registry.example/vendor/etcd:3.5")
	s.operator.Run("theseus upgrade image")
	h.Run(inProject + "docker-compose up -d")
	s.expectTheseus(finished)
}
