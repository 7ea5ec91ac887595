package oldinstaller

import (
	"context"

	"theseus/internal/base/filename"
	"theseus/internal/base/lists"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/manual"
)

// unsettledScripts finds the start scripts of a plain process that need another program or other settings after an
// upgrade to etcd, or after its rollback. One that cannot be edited is left to [site.oldStarts].
func (s *site) unsettledScripts(ctx context.Context) (found []Trap, err error) {
	l, around, err := s.surroundings(ctx)
	if err != nil {
		return nil, err
	}
	for _, script := range l.Scripts {
		place, err := s.placeFor(ctx, s.original(ctx, script), around)
		if err != nil {
			return found, err
		}
		if t, ok := s.settledScript(ctx, script, place); ok {
			found = append(found, t)
		}
	}
	return found, nil
}

// placeFor returns the file from which a script is to start the member's program, or "". The site's own comes first.
func (s *site) placeFor(ctx context.Context, script manual.Script, around executor.Neighbors) (string, error) {
	program := s.state.Program.Binary
	files := []string{script.Program}
	if s.host.IsCopy(script.Program) || (s.Move == Returned && executor.IsPlainPlace(script.Program)) {
		files = []string{around.First, script.Program}
	}
	for _, file := range lists.Filter(files, func(file string) bool { return file != "" && !s.host.IsCopy(file) }) {
		if s.hasProgram(ctx, file) {
			return file, nil
		}
		if !s.host.IsCopy(program) { // the site has started this program, so its files are as it wants them
			continue
		}
		if obstacle, err := s.host.Obstacle(ctx, file, around); obstacle == "" || err != nil {
			return file, err
		}
	}
	if !s.host.IsCopy(program) {
		return "", nil
	}
	return s.host.PlainPlace(ctx, s.Inventory.Cluster+"-"+filename.Of(s.Name), program, around)
}

// hasProgram reports whether a file has the same contents as the member's program.
func (s *site) hasProgram(ctx context.Context, file string) bool {
	same, _ := s.host.Unchanged(ctx, executor.Program{Binary: file}, s.state.Program) // without an answer, it has not
	return same
}

// settledScript returns the fix after which a script starts the member's program from place, if it needs one.
func (s *site) settledScript(ctx context.Context, script manual.Script, place string) (Trap, bool) {
	if place == "" {
		return Trap{}, false
	}
	e, err := s.editTo(ctx, script, place)
	if err != nil || !s.editable(ctx, e) {
		return Trap{}, false
	}
	edited := e.changes()
	words := "put the running etcd at " + place
	if edited {
		words = "make " + script.Path + " start the running etcd from " + place + ", with the member's present settings"
	}
	fix := func(ctx context.Context) error {
		if err := s.host.ReplaceProgram(ctx, place, s.state.Program.Binary); err != nil || !edited {
			return err
		}
		return s.write(ctx, e)
	}
	return Trap{Kind: Leftover, Why: script.Path + " would not start the member as an ordinary etcd of its version",
		Fix: words, remove: fix}, edited || !s.hasProgram(ctx, place)
}
