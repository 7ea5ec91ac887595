package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"theseus/glance"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/cli/plural"
	"theseus/internal/ops/cluster/provision"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/lists"
	"theseus/internal/shared/shellquote"
	"theseus/upgrade/internal/rollout"
)

// openInventory loads the inventory of an earlier run, or discovers the cluster and writes one. The caller must call
// cleanup, also after an error.
func (m *migration) openInventory(ctx context.Context, cmd *cobra.Command, logins []string) (cleanup func(), err error) {
	cleanup = func() {}
	if logins, err = parseLogins(logins); err != nil {
		return cleanup, err
	}
	if m.file, err = m.discovery.conn.InventoryFile(); err != nil {
		return cleanup, command.Usagef("%v", err)
	}
	if m.file == "" || m.file == "-" {
		return cleanup, command.Usagef("-f %q: give the name of a file", m.file)
	}
	chosen := m.file != connflag.DefaultInventory || cmd.Flags().Changed(connflag.Inventory)
	m.again = append([]string{command.Program, "migrate"}, logins...)
	if chosen {
		m.again = append(m.again, "-f", m.file)
	}
	if _, err := os.Lstat(m.file); !errors.Is(err, fs.ErrNotExist) {
		return cleanup, m.loadInventory(cmd, logins, chosen)
	}
	s, err := m.discovery.newSurvey(ctx, cmd)
	if err != nil {
		return cleanup, err
	}
	s.ignoreVariables(cmd)
	s.file = m.file
	s.namesArchive = true
	s.copySecrets = s.copySecrets || m.flags.yes
	if m.dryRun {
		m.unsaved = true
		if s.scratch, err = os.MkdirTemp("", "theseus-migrate-"); err != nil {
			return cleanup, err
		}
		cleanup = func() { _ = os.RemoveAll(s.scratch) } // only this user can read what is left
	}
	if err := m.writeInventory(ctx, s, logins); err != nil {
		return cleanup, errors.Join(err, s.discardSecrets())
	}
	return cleanup, nil
}

// parseLogins accepts SSH logins as separate arguments, or separated by commas.
func parseLogins(args []string) (logins []string, err error) {
	for _, arg := range args {
		for login := range strings.SplitSeq(strings.TrimSuffix(arg, ","), ",") {
			login = strings.TrimPrefix(login, "ssh://")
			_, address := provision.SplitLogin(login)
			switch {
			case strings.HasSuffix(login, ".yaml"):
				return nil, command.Usagef("%q is not a host: name an inventory with -f", login)
			case address == "" || strings.Contains(login, "/") || strings.HasSuffix(login, ":2379"):
				return nil, command.Usagef("%q is not an SSH login: name a member's host, such as admin@node1", login)
			}
			logins = lists.AppendNew(logins, login)
		}
	}
	return logins, nil
}

// loadInventory uses an existing inventory, unless the command line may mean another cluster. chosen means that the
// operator has named the file.
func (m *migration) loadInventory(cmd *cobra.Command, logins []string, chosen bool) (err error) {
	m.discovery.conn.Anonymous = false
	if m.inv, _, err = m.discovery.conn.LoadInventory(); err != nil {
		return err
	}
	if len(logins) == 0 && !chosen {
		logins = []string{""}
	}
	endpoints, _ := cmd.Flags().GetString(connflag.Endpoints) // the flag exists
	if why := mismatch(m.inv, logins, m.discovery.cluster, endpoints); why != "" {
		return fmt.Errorf("%s already exists, and %s. To go on with that file, run `theseus migrate -f %s`. "+
			"To start anew, run this command in another directory", m.file, why, shellquote.Word(m.file))
	}
	fmt.Fprintf(m.Stderr, "using the inventory %s\n", m.file)
	return m.useDefaultArchive()
}

// mismatch says why an inventory may not describe the cluster that a command line names, or returns "".
func mismatch(inv *inventory.Inventory, logins []string, cluster, endpoints string) string {
	if cluster != "" && cluster != inv.Cluster {
		return "describes the cluster " + inv.Cluster
	}
	known := lists.AppendNew(nil, lists.Map(inv.Members, func(m inventory.Member) string { return m.Host.SSH })...)
	if len(logins) > 0 && !slices.ContainsFunc(logins, func(login string) bool { return slices.Contains(known, login) }) {
		return "its members are on " + strings.Join(lists.Map(known, loginText), ", ")
	}
	port := ":" + strings.TrimSuffix(endpoints[strings.LastIndex(endpoints, ":")+1:], "/")
	hasPort := func(m inventory.Member) bool {
		return strings.HasSuffix(m.Endpoint, port) || strings.HasSuffix(m.ForwardTo, port)
	}
	if endpoints != "" && !slices.ContainsFunc(inv.Members, hasPort) {
		return "its members are at " + strings.Join(inv.Endpoints(), ", ")
	}
	return ""
}

// writeInventory writes nothing unless the inventory is complete, so that the command can simply be run again.
func (m *migration) writeInventory(ctx context.Context, s *survey, logins []string) (err error) {
	if len(logins) == 0 {
		logins = []string{""}
	}
	where := strings.Join(lists.Map(logins, loginText), ", ")
	fmt.Fprintf(m.Stderr, "looking for etcd on %s ...\n", where)
	found := s.find(ctx, logins...)
	if len(found) == 0 && len(s.missed) > 0 {
		return errors.New(strings.Join(s.missed, "\n"))
	}
	if len(found) == 0 {
		return fmt.Errorf("no etcd member is running on %s: start it, or name the host of one: theseus migrate USER@HOST", where)
	}
	if err := s.discover(ctx, logins, found); err != nil {
		return err
	}
	if err := s.incomplete(); err != nil {
		return err
	}
	if err := s.savePassword(); err != nil {
		return err
	}
	if err := m.checkStateUnused(s.cluster); err != nil {
		return err
	}
	if err := s.write(m.Stdout); err != nil {
		return err
	}
	text := "found " + plural.Count(len(s.members), "member")
	if !m.dryRun {
		text += ", and wrote " + m.file
	}
	if !m.dryRun && s.secrets != "" {
		text += "; keep " + shortPath(s.secrets) + " out of version control"
	}
	fmt.Fprintln(m.Stderr, text)
	if m.inv, err = inventory.Parse(nil, m.file, []byte(s.text())); err != nil {
		return err
	}
	inventory.AwaitForwards(m.inv)
	return nil
}

// checkStateUnused keeps two clusters with the same default name from sharing a journal.
func (m *migration) checkStateUnused(cluster string) error {
	inv := inventory.Inventory{Cluster: cluster}
	inv.Resolve(filepath.Dir(m.file))
	run, err := rollout.Load(inv.FS(), inv.State)
	if err != nil || len(run.Records) == 0 || m.discovery.cluster != "" {
		return err
	}
	return fmt.Errorf("%s has the journal of an earlier run: add --cluster %s if that was this cluster, "+
		"and otherwise --cluster with a new name", inv.State, cluster)
}

// incomplete returns what the survey lacks for a migration.
func (s *survey) incomplete() error {
	var lines, lost []string
	for _, m := range s.members {
		switch {
		case m.Name == "": // it has never started, which is a finding
		case m.found == nil:
			lost = append(lost, fmt.Sprintf("%s (%s)", m.Name, m.host()))
		case m.found.SudoErr != nil:
			lines = lists.AppendNew(lines, m.found.SudoErr.Error())
		case m.found.Spec.Kind == "":
			lines = append(lines, m.Name+": "+m.found.Note)
		case !m.answers:
			lines = append(lines, m.Name+" runs on "+hostOf(*m.found)+" but does not respond: look at its log")
		}
	}
	if s.refused {
		lines = append(lines, "authentication is enabled: give a user with the root role with --user and --password-file")
	}
	if len(lost) > 0 {
		lines = append(lines, "could not find "+strings.Join(lost, ", ")+" running on any host that was inspected")
	}
	if len(lines) == 0 {
		return nil
	}
	for _, why := range s.missed {
		lines = append(lines, "why:     "+why)
	}
	if len(lost) > 0 {
		lines = append(lines,
			"next:    start a member that is down. If it runs, fix the login, or name its host in the command as USER@HOST.",
			"         If one is gone for good, repair the cluster first; see docs/operate/membership.md")
	}
	return command.Exit{Code: command.CodeBlocked, Text: strings.Join(lists.Map(lines, glance.Plain), "\n")}
}
