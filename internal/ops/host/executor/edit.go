package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/launch"
)

// NotEditable is the error for a definition that only the operator can change.
type NotEditable struct {
	Why  string
	Next advice.Next // what the operator can do instead; empty means to edit it and then restart the member
}

func (e *NotEditable) Error() string { return e.Why }

// Uneditable returns a [*NotEditable] with the default advice.
func Uneditable(format string, args ...any) error {
	return &NotEditable{Why: fmt.Sprintf(format, args...)}
}

// Edit is a change of a member's definition that has not been made yet. It holds new texts of the
// definition as it was read, so it must be applied at once or planned again.
type Edit struct {
	Edits  setting.Edits     // none if the definition has the changes already
	Places map[string]string // by flag: where it is edited, for people
	Result Definition        // after the edit
	Files  []FileEdit        // on the member's host
	Like   string            // the file whose mode and owner a new one gets; may be empty
	// InInventory means that the flags and variables are host.command and host.env. The caller adds
	// the edit of the inventory to Files.
	InInventory bool
	// Trail takes the edit out of Files again. Earlier has the trails of the edits that this one reverses.
	Trail   Trail
	Earlier []Trail

	// Check is [Executor.CheckStart] for Result. It also makes sure that the edit can be written.
	Check func(ctx context.Context) error
	// Possible, if set, has the executor's own conditions for the edit. Check and [Edit.CheckWrite] call it.
	Possible func(ctx context.Context) error
	// Apply makes the edit. The member must have been stopped.
	Apply func(ctx context.Context) error
	// Commit, if set, is what the Apply of [Host.Draft] does after it has written the files.
	Commit func(ctx context.Context) error

	host *Host
}

// FileEdit is the new text of a file.
type FileEdit struct {
	Path      string // without symbolic links
	Old, Text []byte // nil if there is no such file
}

// ReadSettings returns the effective settings of a definition, with those of its configuration file.
func ReadSettings(ctx context.Context, d Definition) (setting.Member, error) {
	s, err := readStart(ctx, d)
	if err == nil && !s.effective.Known() {
		err = fmt.Errorf("the configuration file %s %w", s.effective.ConfigFile(), ErrUnreachable)
	}
	return s.effective, err
}

// Draft begins the edit of x's definition. It edits the configuration file, if there is one. The
// executor must then add the edits of flags and variables, which it finds in place.
// Draft also returns the current definition.
func (s *Host) Draft(
	ctx context.Context, x Trier, changes []setting.Change, place string,
) (*Edit, Definition, error) {
	d, err := x.Definition(ctx)
	var settings setting.Member
	if err == nil {
		settings, err = ReadSettings(ctx, d)
	}
	if errors.Is(err, launch.ErrOpaque) || errors.Is(err, ErrUnreachable) {
		err = Uneditable("%v", err)
	}
	if err != nil {
		return nil, d, err
	}
	e := &Edit{Edits: settings.Edits(changes), Places: map[string]string{}, Result: d, host: s}
	if len(e.Edits) > 0 || settings.ConfigFile() == "" {
		e.Earlier, _ = ctx.Value(earlierKey{}).([]Trail)
	}
	e.Check = func(ctx context.Context) error { return e.check(ctx, x) }
	e.Apply = func(ctx context.Context) error { return e.apply(ctx, x) }
	for _, one := range e.Edits {
		if launch.Computed(one.Before.Value) {
			return nil, d, Uneditable("its --%s is computed when it starts", one.Flag)
		}
		e.Places[one.Flag] = place
	}
	e.Result.Args, e.Result.Env = e.Edits.Args(d.Args), e.Edits.Env(d.Env)
	if len(e.Edits.From(setting.FromFile)) > 0 {
		err = s.editConfigFile(ctx, e, d, settings.ConfigFile())
		if writer, ok := x.(ConfigWriter); ok && d.WritesConfig && err == nil {
			err = writer.EditWrittenConfig(ctx, e)
		} else if d.WritesConfig && err == nil {
			err = Uneditable("its start script writes %s at each start", settings.ConfigFile())
		}
	}
	return e, d, err
}

// ConfigWriter is an executor that can edit a script which writes the member's configuration file.
type ConfigWriter interface {
	// EditWrittenConfig adds that script to e, and makes e.Trail the script's.
	EditWrittenConfig(ctx context.Context, e *Edit) error
}

func (s *Host) editConfigFile(ctx context.Context, e *Edit, d Definition, name string) error {
	file, err := d.HostPath(ctx, name)
	if errors.Is(err, ErrUnreachable) {
		return Uneditable("its configuration file %v", err)
	}
	if err != nil {
		return err
	}
	old, err := s.ReadFile(ctx, file)
	if err != nil {
		return err
	}
	text, err := ConfigFile.Rewrite(e, file, old)
	if err != nil {
		return err
	}
	e.Result = e.Result.withFile(name, text)
	for _, one := range e.Edits {
		e.Places[one.Flag] = file
	}
	return s.AddFile(ctx, e, file, old, text)
}

// AddFile adds the new text of a file to e. A symbolic link is followed, so that it stays a link.
func (s *Host) AddFile(ctx context.Context, e *Edit, file string, old, text []byte) error {
	target, err := s.Script(ctx, `readlink -f -- "$1" || printf '%s\n' "$1"`, file)
	if err != nil {
		return fmt.Errorf("resolve %s: %w", file, err)
	}
	e.Files = append(e.Files, FileEdit{strings.TrimSuffix(target, "\n"), old, text})
	return nil
}

func (e *Edit) apply(ctx context.Context, x Trier) error {
	st, err := x.Inspect(ctx)
	if err != nil {
		return err
	}
	if st.Running {
		return fmt.Errorf("edit its settings: %w (%s)", ErrStillRunning, st.Detail)
	}
	err = x.Stop(ctx) // its supervisor may be about to start it
	for _, f := range e.Files {
		if err == nil {
			err = e.host.Put(ctx, f.Path, f.Text, e.Like)
		}
	}
	if err != nil || e.Commit == nil {
		return err
	}
	return e.Commit(ctx)
}

// Put replaces a file, or removes it if text is nil. A new file gets the mode and the owner of the file
// like, unless that is empty.
func (s *Host) Put(ctx context.Context, file string, text []byte, like string) error {
	if text == nil {
		return s.RemoveFile(ctx, file)
	}
	const create = `[ -e "$1" ] || { mkdir -p -- "${1%/*}" &&
		cp -aL -- "$2" "$1.new" && : >"$1.new" && mv -- "$1.new" "$1"; }`
	if like != "" {
		if _, err := s.Script(ctx, create, file, like); err != nil {
			return fmt.Errorf("create %s: %w", file, err)
		}
	}
	return s.WriteFile(ctx, file, text)
}

// Direct reports whether e changes flags or variables, and not a configuration file. A reversal may have only a
// text to restore, such as a flag that repeated its variable.
func (e *Edit) Direct() bool {
	return len(e.Edits) > len(e.Edits.From(setting.FromFile)) || (len(e.Edits) == 0 && len(e.Earlier) > 0)
}

// Preferring returns the changes with another default for where a new setting goes.
func Preferring(source setting.Source, changes []setting.Change) []setting.Change {
	changes = slices.Clone(changes)
	for i := range changes {
		changes[i].Source = cmp.Or(changes[i].Source, source)
	}
	return changes
}

// CheckWrite makes sure that the edit can be written. Unlike Check, it does not try the defined program.
func (e *Edit) CheckWrite(ctx context.Context) error {
	if e.Possible != nil {
		if err := e.Possible(ctx); err != nil {
			return err
		}
	}
	for _, f := range e.Files {
		if err := e.host.Writable(ctx, path.Dir(f.Path), f.Path); err != nil {
			return err
		}
	}
	return nil
}

func (e *Edit) check(ctx context.Context, x Trier) error {
	if err := e.CheckWrite(ctx); err != nil {
		return err
	}
	c, err := x.Candidate(ctx, Program{})
	if err != nil {
		return err
	}
	if len(e.Edits) == 0 {
		return c.Check(ctx, e.Result)
	}
	if c.Version == nil {
		return Uneditable("it is started through %s, so its program cannot be asked about the new settings", c.Program)
	}
	printed, err := c.Version(ctx)
	if err != nil {
		return err
	}
	c.Version = func(context.Context) (string, error) { return printed, nil }
	if err := c.tryEdits(ctx, printed, e.Edits); err != nil {
		return err
	}
	return c.Check(ctx, e.Result)
}

// tryEdits tries each new setting as a flag, because a program ignores a variable or a key that it does
// not know.
func (c Candidate) tryEdits(ctx context.Context, printed string, edits setting.Edits) error {
	var flags []trialFlag
	for _, e := range edits {
		if e.Unset {
			continue
		}
		switch _, ignored := setting.IgnoredKey(e.Key); {
		case readRelease(printed).theseus:
		case ignored:
			why := "etcd ignores the key " + e.Key + " in its configuration file"
			return &NotEditable{why, advice.Action("use flags instead of the file")}
		case strings.Contains(e.Key, ".allowed-"):
			return Uneditable("some releases of etcd read %s as a list, and others as a string", e.Key)
		}
		flags = append(flags, trialFlag{name: e.Flag, word: "--" + e.Flag + "=" + e.Value, source: setting.FromFlag})
	}
	return c.tryFlags(ctx, Words(printed), flags)
}
