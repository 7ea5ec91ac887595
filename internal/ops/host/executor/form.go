package executor

import (
	"fmt"
	"slices"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/launch"
)

// Form is one way to write a member's settings, such as a unit or a manifest. T holds the text.
type Form[T any] struct {
	Edit func(old T, edits setting.Edits) (T, error) // does not change old
	Read func(T) (setting.Member, error)
	// Texts returns the files that may be edited, and With replaces some of them. Both are nil if T has no files.
	Texts func(T) Texts
	With  func(T, Texts) T
}

// FileForm returns the form of a single file. kind names it in a [Trail], so it must not change.
func FileForm[T ~string | ~[]byte](
	kind string, edit func(T, setting.Edits) (T, error), read func(T) (setting.Member, error),
) Form[T] {
	return Form[T]{
		Edit: edit, Read: read,
		Texts: func(text T) Texts { return Texts{kind: string(text)} },
		With:  func(_ T, texts Texts) T { return T(texts[kind]) },
	}
}

// ConfigFile is the form of etcd's configuration file.
var ConfigFile = FileForm("configuration",
	func(old []byte, edits setting.Edits) ([]byte, error) { return edits.File(old) },
	func(text []byte) (setting.Member, error) { return setting.Member{}.WithFile(text) })

// Rewrite returns old with e's edits. It refuses them unless they read back as they were set, leave the
// other settings alone, and can be reversed. It restores the earlier text where it can, and sets e.Trail.
func (f Form[T]) Rewrite(e *Edit, place string, old T) (T, error) {
	before, err := f.Read(old)
	if err != nil {
		return old, Uneditable("%s: %v", place, err)
	}
	edited, after, err := f.checkedEdit(old, before, e.Edits)
	if err != nil {
		return old, Uneditable("%s: %v", place, err)
	}
	back := reversal(before, e.Edits)
	if elsewhere := before.Edits(back); len(elsewhere) > 0 {
		return old, Uneditable("its --%s is not set in %s", elsewhere[0].Flag, place)
	}
	if _, _, err := f.checkedEdit(edited, after, after.Edits(back)); err != nil {
		return old, Uneditable("%s: the edit could not be reversed: %v", place, err)
	}
	if f.Texts == nil {
		return edited, nil
	}
	if earlier, ok := f.restored(e, old); ok {
		edited = earlier
	} else {
		edited = f.InPlace(old, edited, e.Edits)
	}
	e.Trail = TrailOf(f.Texts(edited), f.Texts(old))
	return edited, nil
}

// reversal returns the changes that undo the edits of before. They keep an older name that stood beside a removed flag,
// which a change of that flag alone would remove.
func reversal(before setting.Member, edits setting.Edits) []setting.Change {
	changes := edits.Reverse()
	for _, e := range edits {
		for _, s := range before.Written(e.Flag) {
			keep := setting.Change{Flag: s.Name, Value: s.Value, Source: s.Source}
			listed := slices.ContainsFunc(changes, func(c setting.Change) bool { return c.Flag == s.Name })
			if !listed && len(before.Edits([]setting.Change{keep})) == 0 {
				changes = append(changes, keep)
			}
		}
	}
	return changes
}

func (f Form[T]) checkedEdit(old T, before setting.Member, edits setting.Edits) (T, setting.Member, error) {
	edited, err := f.Edit(old, edits)
	if err != nil {
		return old, before, err
	}
	after, err := f.Read(edited)
	if flag := edits.Mismatch(before, after); err == nil && flag != "" {
		err = fmt.Errorf("an edit would not give --%s the right value, because a variable, a script or "+
			"another file decides it", flag)
	}
	return edited, after, err
}

// Settings returns the flags and variables of a launch, as [Form.Read] does.
func Settings(l launch.Launch, err error) (setting.Member, error) {
	return setting.Read(l.Args, l.Env), err
}
