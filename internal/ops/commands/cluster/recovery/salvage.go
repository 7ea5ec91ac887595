package recovery

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	dataswap "theseus/internal/ops/data/swap"
)

// salvaged is what is known of data that was damaged, besides the state that could be built from it.
type salvaged struct {
	salvage.Report
	Ceiling  salvage.Ceiling
	Readable salvage.Reach
	// Accepted says that --best-effort allows it as the source, although no --from names it.
	Accepted bool
}

// toSalvage returns the names of the damaged members whose data is needed: that of from, or all if no
// member has intact data.
func toSalvage(sites []site, from string) (damaged []string) {
	for i := range sites {
		s := &sites[i]
		if from == "" && s.Data != nil && s.suspect() == "" {
			return nil
		}
		if s.Fault != "" && (from == "" || from == s.Name) {
			damaged = append(damaged, s.Name)
		}
	}
	return damaged
}

// salvage fills in the Data of the damaged members that are needed, where anything consistent is left.
func (j *recoverJob) salvage(ctx context.Context, env *frame.Env, sites []site, work string, newest locator) error {
	switch damaged := toSalvage(sites, j.from); {
	case len(damaged) > 0 && j.from != "":
		helpers := lists.Filter(sites, func(s site) bool { return s.Name != j.from && s.mayHelp() })
		var intact []salvage.Source
		for _, s := range helpers {
			if s.Fault != "" {
				damaged = append(damaged, s.Name)
			} else if j.bestEffort && s.Data != nil && s.suspect() == "" {
				intact = append(intact, s.asSource())
			}
		}
		return j.salvageSome(ctx, env, sites, damaged, work, newest, intact...)
	case len(damaged) > 0:
		return j.salvageSome(ctx, env, sites, damaged, work, newest)
	}
	return j.salvageNewer(ctx, env, sites, work, newest)
}

// salvageSome salvages each history of some damaged members, or only that of --from. The member that leads a
// history gets the Data, and the others keep their Fault.
func (j *recoverJob) salvageSome(
	ctx context.Context, env *frame.Env, sites []site, damaged []string, work string, newest locator,
	sources ...salvage.Source,
) error {
	backups, unread := j.backups(ctx, env, newest)
	if err := copyAgain(ctx, env, sites, damaged, work); err != nil {
		return err
	}
	histories, err := rankRemains(ctx, env, sites, j.from)
	if err != nil {
		return err
	}
	for _, h := range histories {
		if j.from != "" && h.lead.Name != j.from {
			continue
		}
		// The plan refuses a database without checksums, unless --from names its member.
		o := salvage.Options{
			DataDir: h.lead.Remains.DataDir, Name: h.lead.Settings.Name, Others: h.others, Sources: slices.Concat(sources, backups),
			TrustDB: true, BestEffort: j.bestEffort,
			Replay: rebuild.ReplayOptions{Releases: releasesOf(sites), MaxLearners: h.lead.Settings.MaxLearners},
		}
		if err := h.lead.salvageCopy(ctx, env, o); err != nil {
			return fmt.Errorf("%s: %w", h.lead.Name, err)
		}
		if d := h.lead.Data; d != nil {
			d.Salvaged.Accepted = j.bestEffort && j.from == ""
			if unread != nil {
				d.Salvaged.Uncertain = append(d.Salvaged.Uncertain, "the newest backup was not used: "+remote.OneLine(unread))
			}
		}
	}
	return nil
}

// copyAgain copies the files of damaged members, because the failed replay has changed the copies in work.
func copyAgain(ctx context.Context, env *frame.Env, sites []site, damaged []string, work string) error {
	faults := lists.Map(sites, func(s site) string { return s.Fault })
	for i := range sites {
		if s := &sites[i]; slices.Contains(damaged, s.Name) {
			s.Fault = ""
			s.Remains = &remains{}
			if err := env.Inventory.FS().RemoveAll(dataswap.CopyDir(work, i)); err != nil {
				return err
			}
		}
	}
	err := readData(ctx, env, sites, work, func(s site) bool { return s.Remains != nil })
	for i := range sites {
		sites[i].Fault = faults[i]
	}
	return err
}

// backups returns the newest full backup, which a member's log may continue, and for a best effort also the
// later changes. The error says why a backup that exists cannot be read; the plan warns of an archive that cannot
// be read at all.
func (j *recoverJob) backups(ctx context.Context, env *frame.Env, newest locator) ([]salvage.Source, error) {
	if found, err := newest(); err == nil {
		found.Backup = j.intactBackup(ctx, env, found.Backup)
		ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
		defer cancel()
		url, cluster := j.location(env.Inventory)
		if err := tools(env).CanOpen(ctx, url, found.Backup); err != nil {
			return nil, err
		}
		sources := []salvage.Source{backup.FullSource(url, found.Backup)}
		if j.bestEffort && found.Damage == nil {
			sources = append(sources, backup.ChangesSource(url, cluster, found)...)
		}
		return sources, nil
	}
	return nil, nil
}

// intactBackup returns an older backup of the same history if newest turns out to be damaged.
func (j *recoverJob) intactBackup(ctx context.Context, env *frame.Env, newest manifest.Manifest) manifest.Manifest {
	url, cluster := j.location(env.Inventory)
	ctx, cancel := context.WithTimeout(j.memo.With(ctx, cluster), archiveTimeout)
	defer cancel()
	found, err := tools(env).Locate(ctx, url, cluster, backup.Point{Revision: newest.Revision})
	if err != nil || len(found.Warnings) == 0 {
		return newest // the salvage checks it again
	}
	return found.Backup
}

// salvageCopy is [site.replay] for a copy that is known to be damaged.
func (s *site) salvageCopy(ctx context.Context, env *frame.Env, o salvage.Options) error {
	r, err := tools(env).Salvage(ctx, o, filepath.Join(o.DataDir, "salvage"))
	if refusal, ok := errors.AsType[*salvage.Refusal](err); ok {
		s.Fault = refusal.Why
		s.HasRemains = refusal.HasRemains
		if len(refusal.Damage) > 0 {
			s.Fault += "; " + refusal.Damage[0]
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("salvage the copy of its data: %w", err)
	}
	s.Fault = ""
	s.Data = &data{Log: r.Log, State: r.DB.State, DB: r.DB, Salvaged: &salvaged{Report: r.Report, Ceiling: r.Ceiling, Readable: r.Readable}}
	return nil
}

func (s *site) isSalvaged() bool { return s.Data != nil && s.Data.Salvaged != nil }

// withoutIntactData is the next step when no member's data can be used without --from.
func withoutIntactData(sites []site, clusterID uint64, archive *archived, command commandLine) advice.Next {
	next := restoreInstead(archive, command)
	var newest *site
	for i := range sites {
		s := &sites[i]
		usable := s.Data != nil && s.Data.ClusterID == clusterID && !s.blank()
		if usable && (newest == nil || s.Data.Compare(newest.Data.Log) > 0) {
			newest = s
		}
	}
	switch {
	case newest != nil && newest.isSalvaged() && (newest.Data.Salvaged.BestEffort || newest.Data.Salvaged.Avoidable != ""):
		return advice.Or(takeReadable(newest, command), next)
	case newest != nil && newest.isSalvaged():
		return advice.Or(advice.Stepsf("use the salvaged data with `%s`", command("recover", "--from", newest.Name)),
			next)
	case newest != nil:
		return advice.Or(orBestEffort(next, sites, command),
			advice.Stepsf("use the suspect data with `%s`", command("recover", "--from", newest.Name)))
	case slices.ContainsFunc(sites, func(s site) bool { return s.HasRemains }):
		return orBestEffort(next, sites, command)
	case slices.ContainsFunc(sites, func(s site) bool { return s.Fault != "" }):
		return advice.Orf("%s; on a member's host, '%s' continues a snapshot with the log", next,
			advice.Command("offline", "salvage", "--snapshot", "FILE"))
	}
	return next
}

// orBestEffort puts a best-effort recovery before another step, if some member's files allow one.
func orBestEffort(other advice.Next, sites []site, command commandLine) advice.Next {
	if all := byRank(sites, func(s *site) bool { return s.HasRemains }); len(all) > 0 {
		return advice.Or(takeReadable(all[0], command), other)
	}
	return other
}

func takeReadable(s *site, command commandLine) advice.Next {
	return advice.Stepsf("take every key that is still readable with `%s`", command("recover", "--from", s.Name, "--best-effort"))
}

// explainSalvage says what a salvaged source lacks, and which other members may have more.
func explainSalvage(p *frame.Plan, sites []site, source *site, command commandLine) {
	if source.isSalvaged() {
		report := source.Data.Salvaged.Report
		p.Summary = append(p.Summary, fmt.Sprintf("The data of %s is damaged, and was salvaged from %s.", source.Name, report.From))
		for _, line := range report.Lines() {
			p.Warnings = append(p.Warnings, source.Name+": "+line)
		}
		if report.HasList() {
			p.Warnings = append(p.Warnings, "the recovery lists all missing revisions and doubtful keys in a file, which it names at the end")
		}
	}
	for _, s := range sites {
		unread := s.Fault != "" && (s.Remains == nil || (s.Remains.Lead != source.Name && source.Remains != nil))
		passedOver := s.isSalvaged() && s.suspect() != "" && s.Data.Compare(source.Data.Log) > 0
		if (unread && (!s.Compared || s.HasMore)) || passedOver {
			p.Warnings = append(p.Warnings, fmt.Sprintf("the damaged data of %s may be newer; `%s` shows what can be salvaged of it",
				s.Name, command("recover", "--from", s.Name, "--dry-run")))
		}
		if len(s.Disputed) > 0 {
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s may have a damaged value; to weigh all copies, %s",
				salvage.NameKeys(s.Disputed), takeReadable(&s, command)))
		}
	}
}
