package systemd

import (
	"context"
	"maps"
	"os"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
)

// editScript makes the edits in the unit's start script, or in a file that it sources. If the unit has none, or that
// fails too, it returns refusal.
func (x *systemd) editScript(ctx context.Context, e *executor.Edit, refusal error) error {
	u, d, err := x.load(ctx, x.showReloaded)
	if err != nil {
		return err
	}
	s, err := x.readScript(ctx, u, d)
	if s == nil || err != nil {
		return refusal
	}
	old := executor.Texts{s.file: s.text}
	for file, text := range s.sourced {
		old[file] = string(text)
	}
	edited, err := executor.TextForm(s.settings).Rewrite(e, s.file, old)
	if err != nil {
		return err
	}
	for _, one := range e.Edits {
		e.Places[one.Flag] = s.file
	}
	e.Possible = s.notShared
	return x.AddTexts(ctx, e, old, edited)
}

// EditWrittenConfig implements [executor.ConfigWriter].
func (x *systemd) EditWrittenConfig(ctx context.Context, e *executor.Edit) error {
	return x.editScript(ctx, e, executor.Uneditable("the command of %s writes its configuration file at each start", x.unit))
}

// settings returns those that the script would give the member if it and its files had these texts.
func (s *startScript) settings(texts executor.Texts) (setting.Member, error) {
	l, err := s.evaluate(texts[s.file], func(file string) ([]byte, error) {
		if text, ok := texts[file]; ok {
			return []byte(text), nil
		}
		return nil, os.ErrNotExist
	})
	return l.Settings(), err
}

// Texts returns the files that decide the run command.
func (c *RunCommand) Texts() executor.Texts { return maps.Clone(c.files) }

// With returns the launch that c would have if its files had these texts.
func (c *RunCommand) With(texts executor.Texts) (launch.Launch, error) {
	edited := *c
	edited.host = launch.ScriptFiles{Find: c.host.Find, Run: c.host.Run} // it must need no further file
	edited.files = texts
	err := edited.evaluate()
	return edited.Launch, err
}

// Reload lets systemd see an edit of the unit's files.
func (r *RunUnit) Reload(ctx context.Context) error { return r.x.reload(ctx) }

// CheckOwn refuses an edit of a file that another active service reads too.
func (r *RunUnit) CheckOwn(ctx context.Context, old, edited executor.Texts) error {
	for _, other := range RunUnits(ctx, r.x.Host) {
		if other.Name() == r.Name() {
			continue
		}
		c, err := other.Read(ctx)
		for file := range edited {
			if err == nil && edited[file] != old[file] && c.files[file] != "" {
				return executor.Uneditable("%s also defines %s", file, other.Name())
			}
		}
	}
	return nil
}
