package recovery

import (
	"context"

	"theseus/internal/base/textfile"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/replay"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	dataswap "theseus/internal/ops/data/swap"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/objectstore"
)

// Tools are what the commands use on the operator's machine, besides [dataswap.Machine].
// The simulator's [inventory.World] has its own.
type Tools struct {
	// Password returns the password in one of the operator's files.
	Password func(file string) (string, error)

	Rank    func(ctx context.Context, members []salvage.Member) ([][]salvage.Ranked, error)
	Salvage func(ctx context.Context, o salvage.Options, work string) (*salvage.Result, error)

	Accepts         func(db *rebuild.Database, user, password string) (bool, error)
	ReadSnapshot    func(ctx context.Context, from, to string, limitBytes int64) (rebuild.Snapshot, error)
	SetRootPassword func(db *rebuild.Database, password string) error

	Locate       func(ctx context.Context, url, cluster string, to backup.Point) (backup.Located, error)
	End          func(ctx context.Context, url, cluster string) (backup.Located, error)
	ChangesAfter func(ctx context.Context, url, cluster string, revision int64) (backup.Summary, error)
	Catalog      func(ctx context.Context, url string, clusterIDs ...manifest.ID) (*backup.Catalog, error)
	// CanOpen makes sure that a full backup can be read. Its manifest needs no key.
	CanOpen func(ctx context.Context, url string, full manifest.Manifest) error
	// Export writes the state at a point to file.
	Export func(ctx context.Context, url, name string, to backup.Point, file string, v2 bool) (*rebuild.Database, error)
}

func tools(env *frame.Env) Tools {
	if simulated, ok := inventory.WorldFor(env.Inventory).(interface{ RecoveryTools() Tools }); ok {
		return simulated.RecoveryTools()
	}
	return Tools{
		Password: textfile.Password, Rank: salvage.Rank, Salvage: salvage.Run, ReadSnapshot: salvage.ReadSnapshot,
		Accepts: (*rebuild.Database).Accepts, SetRootPassword: (*rebuild.Database).SetRootPassword,
		Locate: backup.Locate, End: backup.End, ChangesAfter: backup.ChangesAfter, Catalog: backup.ReadEnds,
		CanOpen: canOpen, Export: export,
	}
}

func withWork(env *frame.Env, use func(work string) error) error {
	return dataswap.MachineOf(env.Inventory).WithWork(env.Inventory.State, use)
}

func canOpen(ctx context.Context, url string, full manifest.Manifest) error {
	store, err := objectstore.Open(url)
	if err != nil {
		return err
	}
	file, err := store.Read(ctx, full.File)
	if err != nil {
		return err
	}
	return file.Close()
}

func export(ctx context.Context, url, name string, to backup.Point, file string, v2 bool) (*rebuild.Database, error) {
	at, store, err := backup.ExportHistory(ctx, url, name, to, file, replay.HistoryNone, v2) // the bump compacts it
	if err != nil {
		return nil, err
	}
	db, err := rebuild.FromExport(file, store)
	if err == nil {
		db.Warning = at.Database.LeaseWarning()
		db.ShortenedLeases, db.LeasesKnownAt = at.Database.ShortenedLeases, at.Database.LeasesKnownAt
	}
	return db, err
}
