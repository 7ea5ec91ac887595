package viasnapshot

import (
	"os"
	"path/filepath"

	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/inventory"
)

// Machine is what this package needs of the operator's machine, besides [swap.Machine].
type Machine interface {
	// WriteTrial makes dir a small data directory, with which to try an upload.
	WriteTrial(dir string) error
	AuthUse(db *rebuild.Database) (rebuild.AuthUse, error)
}

func (j Job) machine() Machine { return inventory.Part[Machine](j.Control.Hosts.Inventory, local{}) }

// local is the machine on which this program runs.
type local struct{}

func (local) WriteTrial(dir string) error {
	member := filepath.Join(dir, "member")
	if err := os.Mkdir(member, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(member, "trial"), []byte("trial\n"), 0o600)
}

func (local) AuthUse(db *rebuild.Database) (rebuild.AuthUse, error) { return db.AuthUse() }
