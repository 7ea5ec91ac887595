package commands

import (
	"context"
	"fmt"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/cli/keytext"
	"theseus/internal/ops/cli/kubeobject"
)

func (c *call) get(ctx context.Context) error {
	asYAML := c.decode || c.manifest
	if asYAML && c.format == "json" {
		return errDecodeAsJSON
	}
	e, at, err := c.readEntry(ctx, []byte(c.args[0]))
	if err != nil {
		return err
	}
	c.warn(at)
	switch {
	case e == nil:
		return fmt.Errorf("%s did not exist at revision %d, and the archive has no record of it", c.args[0], at.Revision)
	case c.format == "json":
		return encode(c.stdout, e)
	case e.Deleted && asYAML:
		return fmt.Errorf("%s was deleted at revision %d%s: --manifest without a time or revision prints its last value",
			c.args[0], e.Revision, seenText(e))
	case e.Deleted:
		return fmt.Errorf("%s did not exist at revision %d: it was deleted at revision %d%s", c.args[0], at.Revision, e.Revision, seenText(e))
	}
	_, _ = fmt.Fprintln(c.stderr, c.origin(e))
	if asYAML {
		return kubeobject.Printer{Stdout: c.stdout, Stderr: c.stderr, Manifest: c.manifest}.Print(e.Key, e.Value, e.Revision)
	}
	_, err = fmt.Fprintf(c.stdout, "%s\n", e.Value)
	return err
}

// origin says which value of a key get prints.
func (c *call) origin(e *backup.Entry) string {
	switch {
	case !c.manifest:
		return fmt.Sprintf("revision %d%s, version %d", e.Revision, seenText(e), e.Version)
	case e.Seen.IsZero():
		return fmt.Sprintf("found the object in a full backup, as written at revision %d", e.Revision)
	}
	return fmt.Sprintf("found the object as written at revision %d%s", e.Revision, seenText(e))
}

func seenText(e *backup.Entry) string {
	switch {
	case e.Seen.IsZero():
		return ", before the full backup"
	case e.Late:
		return ", at some time before " + backup.Point{Time: e.Seen}.String()
	}
	return ", seen " + backup.Point{Time: e.Seen}.String()
}

func (c *call) diff(ctx context.Context) error {
	if c.decode && c.format == "json" {
		return errDecodeAsJSON
	}
	var points [2]backup.Point
	for i, text := range c.args {
		var err error
		if points[i], err = c.point("", text); err != nil {
			return err
		}
	}
	c.printNotes()
	all, at, err := backup.Diff(ctx, c.archive, c.cluster, []byte(c.prefix), points[0], points[1])
	if err != nil {
		return err
	}
	if c.format == "json" {
		return encode(c.stdout, append([]backup.Difference{}, all...))
	}
	for i, sign := range []string{"---", "+++"} {
		_, _ = fmt.Fprintf(c.stdout, "%s %s\n", sign, at[i])
		c.warn(at[i])
	}
	for _, d := range all {
		if c.decode {
			fmt.Fprint(c.stdout, decodedDifference(d))
			continue
		}
		if d.Old != nil && !d.Old.Deleted {
			_, _ = fmt.Fprintf(c.stdout, "-%s %s\n", keytext.Key(d.Key), keytext.Value(d.Old.Value))
		}
		if d.New != nil && !d.New.Deleted {
			_, _ = fmt.Fprintf(c.stdout, "+%s %s\n", keytext.Key(d.Key), keytext.Value(d.New.Value))
		}
	}
	return nil
}
