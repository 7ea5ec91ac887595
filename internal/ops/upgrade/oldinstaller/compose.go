package oldinstaller

import (
	"context"
	"errors"
	"fmt"

	"theseus/internal/base/shellquote"
	"theseus/internal/ops/host/compose"
)

// compose compares a container with the Compose service that would re-create it.
func (s *site) compose(ctx context.Context) (found []Trap, err error) {
	if s.origin.Service == "" {
		return nil, nil
	}
	image := s.state.Program.Image
	project, err := compose.Read(ctx, s.host, s.origin.ComposeLabels)
	if errors.Is(err, compose.ErrNotRead) {
		return s.composeUnread(err), nil
	}
	if err != nil {
		return nil, err
	}
	edit := project.Back(image, s.origin)
	forward := s.Theseus || project.Outgrown(image, s.Move == Upgraded)
	if forward {
		edit = project.Forward(image, s.origin)
	}
	if forward && (project.Edited() || edit.Fix != "") {
		home := file{project.Home.Name, project.Home.Text}
		if found, err = s.managed(ctx, []file{home}, "puts the old image back", compose.SetImage(image)); err != nil {
			return nil, err
		}
	}
	if edit.Fix == "" {
		outdated, err := s.composeOutdated(ctx, project)
		return append(found, outdated...), err
	}
	t, err := composeTrap(ctx, project, edit)
	t.Fatal = true
	return append(found, t), err
}

func (s *site) composeUnread(cause error) []Trap {
	if !s.moved() || !s.origin.Remade { // Compose itself has made a container of this image
		return nil
	}
	return []Trap{{Kind: Compose, unseen: true,
		Why: fmt.Sprintf("the Compose service %s may still name the old image: %v", s.origin.Service, cause),
		Fix: "in its Compose file, " + compose.SetImage(s.state.Program.Image)}}
}

// composeTrap returns the trap that an edit removes.
func composeTrap(ctx context.Context, project *compose.Project, edit compose.Edit) (Trap, error) {
	t := Trap{Kind: Compose, Why: edit.Why, Fix: edit.Fix}
	if edit.Text != "" {
		obstacle, err := project.Obstacle(ctx, edit.Text)
		if obstacle == "" || err != nil { // Write checks again
			t.remove = func(ctx context.Context) error { return project.Write(ctx, edit.Text) }
			return t, err
		}
		t.Fix += " (" + obstacle + ")"
	}
	t.Fix += "; then apply that to one member at a time"
	return t, nil
}

// composeOutdated finds a container of this tool that Compose would re-create although its file is right.
func (s *site) composeOutdated(ctx context.Context, project *compose.Project) ([]Trap, error) {
	if !s.origin.Remade || s.origin.Version == "" || s.planning() || s.protecting {
		return nil, nil
	}
	if current, err := project.UpToDate(ctx, s.origin.Image); current || err != nil {
		return nil, err
	}
	up := shellquote.Join("up", "-d", "--no-deps", s.origin.Service)
	return []Trap{{Kind: Compose, unseen: true,
		Why: "Compose does not confirm that its container is up to date, so 'up' may restart several members at once",
		Fix: fmt.Sprintf("in %s, run Compose with '%s' while the other members are healthy", s.origin.Dir, up)}}, nil
}
