package discover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"theseus/internal/base/lists"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/hostscan"
)

// CopyClientKey takes a client certificate and its key from the first host of an inventory that has them, into a new
// directory in dir. No member needs to run.
func CopyClientKey(ctx context.Context, inv *inventory.Inventory, dir string) (inventory.TLS, error) {
	text, _ := os.ReadFile(inv.TLS.Cert) // it only decides between members with the same name
	had := pki.ParseCertificates(text)
	var first error
	for _, m := range inv.Members {
		if !inv.HasShell(m.Host) || ctx.Err() != nil {
			continue
		}
		d := &discovery{Survey: &Survey{cluster: inv.Cluster, scratch: dir, sshKey: m.Host.SSHKey, copySecrets: true, forUpgrade: true}}
		scan, err := d.findAll(ctx, m.Host.SSH)
		namesakes := lists.Filter(scan.Members, func(f hostscan.Found) bool { return nameOf(f) == m.Name && usesTLS(f) })
		for _, f := range namesakes {
			if len(namesakes) > 1 && !pki.Descends(had, readCertificates(ctx, f, clientCAFile(f))) {
				continue // it is of another cluster
			}
			if err = d.takeKey(ctx, f); err == nil && d.reach.TLS.KeyFile != "" {
				return inventory.TLS{Cert: d.reach.TLS.CertFile, Key: d.reach.TLS.KeyFile}, nil
			}
		}
		first = cmp.Or(first, err, fmt.Errorf("%s shows no client key for %s", LoginText(m.Host.SSH), m.Name))
	}
	return inventory.TLS{}, cmp.Or(context.Cause(ctx), first, errors.New("the inventory has no host with a shell"))
}
