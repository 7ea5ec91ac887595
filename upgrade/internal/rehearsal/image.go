package rehearsal

import (
	"cmp"
	"context"
	"os"

	"theseus/internal/ops/remote"
	"theseus/upgrade/host"
	"theseus/upgrade/plan"
)

// unpacked are the programs of images and packages, which a copy runs as processes, by those names.
type unpacked map[string]string

// unpack takes the programs out of the images and packages that the members run and are to run,
// as far as the engine of this machine has the ones, and it or its package manager the others.
func (r *rehearsal) unpack(ctx context.Context) (unpacked, error) {
	u := unpacked{}
	var all []host.Program
	runs := map[string]host.Spec{} // by image, a member that runs it or is to
	t := r.facts.Target
	if r.o.To == "" && t.Binary == "" {
		all = append(all, host.Program{Image: t.Image}, host.Program{Package: t.Package})
	}
	for i, m := range r.facts.Members {
		if r.o.From != "" {
			break
		}
		all = append(all, host.Program{Image: m.Image})
		runs[m.Image] = r.o.Inventory.Members[i].Host
		if r.o.Inventory.Members[i].Host.SSH != "" { // here its program is at hand
			all = append(all, host.Program{Package: m.Package})
		}
	}
	for _, p := range all {
		if p.String() == "" || u[p.String()] != "" {
			continue
		}
		dir, err := os.MkdirTemp(r.dir, "program-")
		if err != nil {
			return u, err
		}
		var file string
		if p.Package != "" {
			file, err = host.ExtractPackage(ctx, p.Package, dir)
		} else {
			of, ok := runs[p.Image]
			if !ok {
				of = r.o.Inventory.Members[0].Host
			}
			file, err = host.Extract(ctx, of, p.Image, dir)
		}
		if err != nil { // a program can still be named
			r.say("not found   %s: %s", p, remote.OneLine(err))
			continue
		}
		u[p.String()] = file
	}
	if r.o.To == "" {
		r.o.To = cmp.Or(u[t.Image], u[t.Package])
	}
	return u, nil
}

// program is that of a member's image or package, "" if it is not here.
func (u unpacked) program(m plan.Member) string { return cmp.Or(u[m.Image], u[m.Package]) }
