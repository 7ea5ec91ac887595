package traps

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"theseus/internal/ops/executor"
	"theseus/internal/ops/hostshell"
	"theseus/internal/ops/lists"
)

const opWritable operation = "writable"

// compose compares a container with the Compose service that would re-create it.
func (s *site) compose(ctx context.Context) ([]Trap, error) {
	if s.origin.Service == "" {
		return nil, nil
	}
	image := s.state.Program.Image
	texts, err := s.host.ReadFiles(ctx, s.projectFiles()...)
	if hostshell.Unanswered(err) != nil {
		return nil, err
	}
	var defined service
	if err == nil {
		defined, err = s.service(texts)
	}
	switch {
	case err == nil && s.Theseus:
		return s.composeForward(ctx, defined)
	case err == nil:
		return s.composeBack(ctx, defined)
	case !s.Theseus || !s.origin.Remade: // Compose itself has made a container of this image
		return nil, nil
	}
	return []Trap{{Kind: Compose, unseen: true,
		Why: fmt.Sprintf("the Compose service %s may still name the old image: %v", s.origin.Service, err),
		Fix: fmt.Sprintf("in its Compose file, set %s", change{keyImage, literal(image)})}}, nil
}

// places returns where a file of the project may be. Compose 1 records it as it was typed, from any directory.
func (s *site) places(name string) []string {
	if path.IsAbs(name) {
		return []string{name}
	}
	return []string{path.Join(s.origin.Dir, name), path.Join(s.origin.Dir, path.Base(name))}
}

func (s *site) projectFiles() []string {
	all := []string{path.Join(s.origin.Dir, ".env")}
	for _, name := range s.origin.Files {
		all = lists.AppendNew(all, s.places(name)...)
	}
	return all
}

func (s *site) service(texts map[string]string) (service, error) {
	var files []file
	for _, name := range s.origin.Files {
		at, ok := lists.Find(s.places(name), func(at string) bool { return texts[at] != "" })
		if !ok {
			return service{}, fmt.Errorf("%s is not on the host, or this login cannot see it", executor.From(s.origin.Dir)(name))
		}
		files = append(files, file{at, texts[at]})
	}
	if len(files) == 0 {
		return service{}, errors.New("its container does not say where the file is")
	}
	return readService(s.origin.Service, files, texts[path.Join(s.origin.Dir, ".env")])
}

func (s *site) composeForward(ctx context.Context, defined service) (found []Trap, err error) {
	image := s.state.Program.Image
	changes := defined.changes(image, s.origin)
	if defined.has(keyExtends) { // the other keys may come from a service that is not read
		changes = lists.Filter(changes, func(c change) bool { return c.key == keyImage && s.origin.Remade })
	}
	if notes, _ := cutNotes(defined.home.text, defined.name); len(notes)+len(changes) > 0 {
		edit := "set " + change{keyImage, literal(image)}.String()
		if found, err = s.managed(ctx, []file{defined.home}, "puts the old image back", edit); err != nil {
			return nil, err
		}
	}
	if len(changes) == 0 {
		return found, nil
	}
	t := defined.trap(changes)
	text, uneditable := defined.edited(changes)
	if more := defined.byHand(s.origin); more != "" {
		t.Fix += ", and " + more
	} else if uneditable == nil {
		t.remove, err = s.rewriter(ctx, defined.home, text)
	}
	return append(found, t), err
}

func (s service) trap(changes []change) Trap {
	why := "Compose would re-create it with another command, user or directory"
	if changes[0].key == keyImage {
		why = fmt.Sprintf("Compose would re-create it from the image %q", s.image())
	}
	edits := strings.Join(lists.Map(changes, change.String), ", ")
	return Trap{Kind: Compose, Why: why, Fix: fmt.Sprintf("in %s, give the service %s %s", s.home.name, s.name, edits)}
}

func (s *site) composeBack(ctx context.Context, defined service) (_ []Trap, err error) {
	image := s.state.Program.Image
	t := defined.trap([]change{{keyImage, literal(image)}})
	switch text, uneditable := defined.restored(); {
	case uneditable != nil:
		t.Fix += ", and undo the changes that its first lines record"
	case text != defined.home.text:
		t.Fix = fmt.Sprintf("in %s, restore the service %s as its first lines record it", defined.home.name, defined.name)
		t.remove, err = s.rewriter(ctx, defined.home, text)
	case defined.names(image), !s.origin.Remade, !defined.has(keyImage), strings.Contains(defined.image(), "$"):
		return nil, nil
	}
	return []Trap{t}, err
}

// rewriter returns what replaces the text of a file, or nil if the login may not. A symbolic link stays one.
func (s *site) rewriter(ctx context.Context, f file, text string) (func(context.Context) error, error) {
	target, err := s.ask(ctx, opWritable, f.name)
	if err != nil || len(target) != 1 {
		return nil, err
	}
	return func(ctx context.Context) error {
		now, err := s.host.ReadFile(ctx, target[0])
		if err != nil {
			return err
		}
		if string(now) != f.text {
			return fmt.Errorf("%s has just been changed by someone else", f.name)
		}
		return s.host.WriteFile(ctx, target[0], []byte(text))
	}, nil
}
