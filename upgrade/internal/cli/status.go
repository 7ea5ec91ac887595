package cli

import "theseus/upgrade/internal/rollout"

const statusUsage = `NAME
  theseus upgrade status - show upgrade progress and member health

USAGE
  theseus upgrade status -f INVENTORY [flags]

  Reads the journal and queries the members. It changes nothing and is safe to run while
  an upgrade is in progress.

FLAGS
  -f FILE     inventory file (default upgrade.yaml)
  -o FORMAT   text (default) or json

EXIT CODES
  0 success   1 error   2 usage error
`

func (v *verb) status(args []string) error {
	if err := v.open(args); err != nil {
		return err
	}
	s, err := rollout.Inspect(v.inv, v.file)
	if err != nil {
		return err
	}
	if v.Format == "json" {
		return encode(v.Stdout, s.Status)
	}
	return s.Show(v.Stdout)
}
