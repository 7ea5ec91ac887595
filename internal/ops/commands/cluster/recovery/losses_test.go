package recovery

import (
	"testing"

	"github.com/spf13/pflag"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/replica"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/statemachine/machine"
)

func parsed(t *testing.T, cmd frame.Command, args ...string) frame.Job {
	t.Helper()
	flags := pflag.NewFlagSet(cmd.Name, pflag.ContinueOnError)
	job := cmd.New(flags)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	return job
}

// checkConsent calls weigh without the flag, and then with it. An empty flag must not be needed.
func checkConsent(t *testing.T, flag string, want outcome.Outcome, weigh func(flags ...string) ([]outcome.Gap, error)) {
	t.Helper()
	gaps, err := weigh()
	if wantRefusal(t, err, flag); flag != "" {
		gaps, err = weigh(flag)
	}
	if got := outcome.Of(gaps...); err != nil || got.Outcome != want {
		t.Errorf("it ends as %+v, %v; want %s", got, err, want)
	}
}

func TestRecoverAsksBeforeALoss(t *testing.T) {
	salvagedAs := func(r salvage.Report) func([]site) {
		return func(s []site) { s[0].Data.Salvaged = &salvaged{Report: r} }
	}
	damagedUpTo := func(index uint64) func([]site) {
		return func(s []site) {
			both := *s[0].Data
			both.Salvaged = &salvaged{Report: salvage.Report{Avoidable: "a hole"}}
			both.Salvaged.Readable.Entry = machine.Position{Index: index, Term: 2}
			s[1].compareSalvage(&both, s[0].Data)
		}
	}
	zeroed := func(s []site) { s[0].Data.DB.Suspects = []rebuild.Suspect{{Key: "k", Sign: rebuild.ZeroSector}} }
	second := func(index uint64) func([]site) { return func(s []site) { s[1] = stopped(10, index, 0)[1] } }
	lost := []string{"revisions 11 to 400"}
	for name, c := range map[string]struct {
		change     func([]site)
		from, flag string
		want       outcome.Outcome
	}{
		"writes that only lost members had": {change: func([]site) {}, want: outcome.Complete},
		"a whole salvage":                   {change: salvagedAs(salvage.Report{}), want: outcome.Complete},
		"unreadable writes":                 {change: salvagedAs(salvage.Report{Lost: lost}), want: outcome.Incomplete},
		"readable writes":                   {change: salvagedAs(salvage.Report{Lost: lost, Avoidable: "a hole"}), flag: "--exact", want: outcome.Incomplete},
		"--from does not accept them": {
			change: salvagedAs(salvage.Report{Lost: lost, Avoidable: "a hole"}), from: "m1", flag: "--exact", want: outcome.Incomplete,
		},
		"a damaged member is ahead":  {change: damagedUpTo(11), flag: "--exact", want: outcome.Incomplete},
		"a damaged member is behind": {change: damagedUpTo(9), want: outcome.Complete},
		"a fenced member is ahead": {
			change: func(s []site) { s[1] = stopped(10, 12, 0)[1]; s[1].Usage.Fenced = true }, flag: "--exact", want: outcome.Incomplete,
		},
		"--from passes over a newer log":      {change: second(12), from: "m1", flag: "--exact", want: outcome.Incomplete},
		"--from passes over an election":      {change: func(s []site) { second(12)(s); s[1].Data.Revision = 10 }, from: "m1", want: outcome.Complete},
		"--from names the newest log":         {change: second(9), from: "m1", want: outcome.Complete},
		"--from passes over a damaged member": {change: damagedUpTo(11), from: "m1", flag: "--exact", want: outcome.Incomplete},
		"--from decides between two values": {
			change: func(s []site) { second(10)(s); differ(s, 0, 1) }, from: "m1", flag: "--exact", want: outcome.Incomplete,
		},
		"--from decides between two clusters": {
			change: func(s []site) { second(5)(s); s[1].Data.ClusterID = 8 }, from: "m1", flag: "--exact", want: outcome.Incomplete,
		},
		"a fenced source":           {change: func(s []site) { s[0].Usage.Fenced = true }, from: "m1", want: outcome.Unknown},
		"a zeroed sector":           {change: zeroed, flag: "--trust-db", want: outcome.Unknown},
		"a lost setting":            {change: salvagedAs(salvage.Report{AuthLost: "lost"}), flag: "--allow-auth-off", want: outcome.Complete},
		"enabled on a damaged peer": {change: func(s []site) { s[1].ShowsAuth = true }, flag: "--allow-auth-off", want: outcome.Complete},
	} {
		t.Run(name, func(t *testing.T) {
			checkConsent(t, c.flag, c.want, func(flags ...string) ([]outcome.Gap, error) {
				sites := stopped(10, 0, 0)
				c.change(sites)
				chosen, err := choose(sites, c.from, nil, command)
				if err != nil {
					t.Fatal(err)
				}
				j := parsed(t, Recover, append(flags, "--from="+c.from)...).(*recoverJob)
				var p frame.Plan
				var d recoverPlan
				err = j.weighLosses(&frame.Env{Inventory: &inventory.Inventory{}}, &p, &d, sites, chosen, backup.Located{}, nil)
				return p.Gaps, err
			})
		})
	}
}

func TestFromDoesNotOverrideTheArchive(t *testing.T) {
	for want, c := range map[outcome.Outcome]struct {
		archive *archived
		unread  error
	}{
		outcome.Incomplete: {archive: &archived{ClusterID: 7, Revision: 11}},
		outcome.Unknown:    {unread: errSlowArchive},
	} {
		checkConsent(t, "--exact", want, func(flags ...string) ([]outcome.Gap, error) {
			sites, env := stopped(10, 0, 0), &frame.Env{Inventory: &inventory.Inventory{}}
			j := parsed(t, Recover, append(flags, "--from=m1")...).(*recoverJob)
			var p frame.Plan
			d := recoverPlan{Archive: c.archive}
			inArchive := append(j.compareArchive(t.Context(), env, &p, d, sites[0].Data), d.checkArchive(&p, c.unread, command)...)
			err := j.weighLosses(env, &p, &d, sites, choice{Source: &sites[0]}, backup.Located{}, inArchive)
			return p.Gaps, err
		})
	}
}

func TestRestoreOfTheLatestStateAsksBeforeALoss(t *testing.T) {
	for name, c := range map[string]struct {
		sites       []site
		change      func(*site)
		serves      int64
		point, flag string
		want        outcome.Outcome
	}{
		"no member has data":         {sites: stopped(0, 0, 0)},
		"the archive has all":        {sites: stopped(10, 9, 0)},
		"a survivor has more":        {sites: stopped(0, 30, 0), flag: "--exact", want: outcome.Incomplete},
		"it has a later user":        {sites: stopped(10), change: func(s *site) { s.Data.AuthRevision = 3 }, flag: "--exact", want: outcome.Incomplete},
		"a damaged member has more":  {sites: stopped(0), change: func(s *site) { s.Fault, s.Readable = "damage", 11 }, flag: "--exact", want: outcome.Incomplete},
		"its data was not read":      {sites: stopped(9), change: func(s *site) { s.Data = nil }, flag: "--exact", want: outcome.Unknown},
		"the cluster serves it":      {serves: 10},
		"the cluster has gone on":    {serves: 11, flag: "--exact", want: outcome.Incomplete},
		"it has only jumped":         {serves: 10 + replica.RevisionGap},
		"it was started empty":       {serves: 1},
		"and has taken writes since": {serves: 4, flag: "--exact", want: outcome.Incomplete},
		"a named revision":           {sites: stopped(30), point: "--revision=10"},
		"a named snapshot":           {serves: 30, point: "--snapshot=db"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.change != nil {
				c.change(&c.sites[0])
			}
			checkConsent(t, c.flag, outcome.Worst(c.want, outcome.Complete), func(flags ...string) ([]outcome.Gap, error) {
				j := parsed(t, Restore, append(flags, c.point)...).(*restoreJob)
				if _, err := j.Request(nil); err != nil {
					t.Fatal(err)
				}
				var p frame.Plan
				d, from := restorePlan{Revision: 10, serves: c.serves}, origin{archived: archived{Revision: 10, AuthRevision: 2}}
				err := j.weighNewer(&frame.Env{Inventory: &inventory.Inventory{}}, &p, &d, c.sites, from)
				if keeps := c.point+c.flag == ""; d.Keeps != keeps {
					t.Errorf("later writes stop the run: %v, want %v", d.Keeps, keeps)
				}
				return p.Gaps, err
			})
		})
	}
}

func TestResetSpreadsNoDoubtfulValue(t *testing.T) {
	sites := stopped(11, 10, 10)
	sites[0].Data.DB.Suspects = []rebuild.Suspect{{Key: "k", Sign: rebuild.CopiesDiffer}}
	_, err := chooseLossless(sites, nil, command)
	wantRefusal(t, err, "replace m1")
}

func TestRestoreAsksBeforeALoss(t *testing.T) {
	const on, off = survey.AuthOn, survey.AuthOff
	archive := func(m manifest.Manifest) origin { return archiveOrigin(backup.Point{}, backup.Located{Backup: m}) }
	for name, c := range map[string]struct {
		old  restorePlan
		dead func([]site)
		from origin
		flag string
		want outcome.Outcome
	}{
		"it stays on":             {old: restorePlan{Auth: on}, from: origin{Auth: on}},
		"it stays off":            {old: restorePlan{Auth: off}, from: origin{Auth: off}},
		"nothing suggests it":     {from: origin{Auth: off}},
		"it goes off":             {old: restorePlan{Auth: on}, from: origin{Auth: off}, flag: "--allow-auth-off"},
		"the cluster did not say": {old: restorePlan{Serving: true}, from: origin{Auth: off}, flag: "--allow-auth-off"},
		"damaged data shows it":   {dead: func(s []site) { s[0].ShowsAuth = true }, from: origin{Auth: off}, flag: "--allow-auth-off"},
		"the data was not read":   {dead: func(s []site) { s[0].Data = nil }, from: origin{Auth: off}, flag: "--allow-auth-off"},
		"v2 passwords are lost":   {from: archive(manifest.Manifest{V2: &manifest.V2Store{AuthLost: true}}), flag: "--allow-auth-off"},
		"v2 keys are removed":     {dead: func(s []site) { s[0].Data.HasV2 = true }, from: origin{SHA256: "0"}, flag: "--no-v2"},
		"a backup with --no-v2":   {dead: func(s []site) { s[0].Data.HasV2 = true }, from: archive(manifest.Manifest{NoV2: true}), flag: "--no-v2"},
		"v2 keys are left out":    {old: restorePlan{DropV2: true}, want: outcome.Incomplete},
		"a backup without them":   {from: archive(manifest.Manifest{V2Err: "denied"}), want: outcome.Incomplete},
		"a stale backup":          {from: archive(manifest.Manifest{Stale: true}), want: outcome.Incomplete},
		"a zeroed sector":         {from: origin{Doubtful: []string{"k"}}, flag: "--trust-db", want: outcome.Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			checkConsent(t, c.flag, outcome.Worst(c.want, outcome.Complete), func(flags ...string) ([]outcome.Gap, error) {
				sites, d := stopped(10), c.old
				if c.dead != nil {
					c.dead(sites)
				}
				j := parsed(t, Restore, flags...).(*restoreJob)
				d.Replaced = j.findReplaced(t.Context(), &frame.Env{Inventory: &inventory.Inventory{}}, sites, d, c.from)
				var p frame.Plan
				err := j.weighLosses(nil, &p, &d, c.from)
				return p.Gaps, err
			})
		})
	}
}

// The manifest of an old backup does not record the setting, so only the restored database shows it.
func TestRestoreChecksTheDatabaseForAuthentication(t *testing.T) {
	for _, was := range []replaced{{Auth: "it is on"}, {V2Auth: true}} {
		r := restoreRun{job: parsed(t, Restore).(*restoreJob), plan: restorePlan{Replaced: was}}
		r.Run = new(frame.Run)
		wantRefusal(t, r.checkExposure(&rebuild.Database{}), "--allow-auth-off")
		wantRefusal(t, r.checkExposure(&rebuild.Database{State: rebuild.State{AuthEnabled: true, V2Auth: true}}), "")
	}
}
