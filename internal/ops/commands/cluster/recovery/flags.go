package recovery

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/ops/backup/index"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/objectstore"
)

// options are the flags of the commands, and the state of one invocation.
type options struct {
	gone                       []string
	archive, cluster, identity string
	memo                       *index.Memo      // of the archive
	exact, authOff, trustDB    *consent.Consent // nil for reset-password

	open     func(*frame.Run) (swap, error) // reads the command's plan
	examined bool                           // this process has stopped the members or checked all their hosts since
}

func (o *options) registerGone(fs *pflag.FlagSet) {
	fs.Func("gone", "confirm that the member `NAME`, whose host cannot be reached, is down for good; "+
		"repeat it, or separate names with commas", func(list string) error {
		names := strings.Split(list, ",")
		if slices.Contains(names, "") {
			return errors.New("give a member's name")
		}
		o.gone = append(o.gone, names...)
		return nil
	})
}

func (o *options) register(fs *pflag.FlagSet) {
	o.registerGone(fs)
	o.memo = new(index.Memo)
	fs.StringVar(&o.archive, "archive", "", "`URL` of the backup archive (default: backup.archive in the inventory)")
	fs.StringVar(&o.cluster, "cluster", "",
		"the cluster's `NAME` in the archive (default: cluster in the inventory)")
	fs.StringVar(&o.identity, "identity", "", "`FILE` with the age key of an encrypted archive")
	o.authOff = consent.Flag(fs, "allow-auth-off", "accept data without authentication, although it is or may have been on")
	o.exact = consent.Flag(fs, "exact", "take exactly the chosen state, and give up the writes that a member or the archive has beyond it")
	o.trustDB = consent.Flag(fs, "trust-db", "accept values with a sector of zeros that no checksum or other copy confirms")
}

// words returns the flags as they identify a request.
func (o *options) words() []string {
	var words []string
	for _, name := range slices.Sorted(slices.Values(o.gone)) {
		words = append(words, "--gone", name)
	}
	words = slices.Concat(words, given("--archive", o.archive), given("--cluster", o.cluster), given("--identity", o.identity))
	return slices.Concat(words, agreed("--allow-auth-off", o.authOff), agreed("--trust-db", o.trustDB))
}

func agreed(flag string, c *consent.Consent) []string {
	if c == nil || !c.Given() {
		return nil
	}
	return []string{flag}
}

func given(flag, value string) []string {
	if value == "" {
		return nil
	}
	return []string{flag, value}
}

// location returns the archive's URL, which is empty if there is none, and the cluster's name in it.
func (o *options) location(inv *inventory.Inventory) (url, cluster string) {
	if text := cmp.Or(o.archive, inv.Backup.Archive); text != "" {
		url = objectstore.URLOf(text, nil, cmp.Or(o.identity, inv.Encryption.Identity))
	}
	return url, cmp.Or(o.cluster, inv.Cluster)
}

// command returns the command lines that messages suggest. recover and restore keep these flags.
func (o *options) command(env *frame.Env) commandLine {
	return func(words ...string) advice.Next {
		if words[0] == "recover" || words[0] == "restore" {
			words = append(words, o.words()...)
		}
		return env.Command(words...)
	}
}
