package backup_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/hexid"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/index"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/ownership"
	"theseus/internal/ops/backup/retention"
	"theseus/internal/statemachine/lease"
	"theseus/internal/storage/backend"
	"theseus/test/harness/tier"
)

var yearSeed = flag.Uint64("year-seed", 1, "the first seed of TestYear")

// The bounds that hold in every month.
const (
	yearRequests    = 100       // of a restore or of top, the data included
	yearDayRequests = 1000      // of a day without a fault
	yearBackups     = 26        // the policy's 17, and the bases on both sides of gaps and damage
	yearBackupBytes = 208 << 10 // of a full backup and its share of the logs
	yearStoreBytes  = 512 << 10 // of a restored store
	yearHeapBytes   = 4 << 20   // of growth since the first month
)

const (
	yearVerifyEvery = 15 * time.Second
	yearLeaseTTL    = 1_000_000 // plus the lease's ID, so that each has its own
)

// TestYear backs up a member for a year on a virtual clock. A running second costs real time, so member and Run are
// up for about a minute every few days; in the weekly tier every day, and once for a whole day. The seed decides the
// writes, the faults and the restored points, but not the order of goroutines or which backups Run verifies.
// The archive is encrypted in the last quarter.
func TestYear(t *testing.T) {
	tier.Need(t, tier.Long)
	full := tier.Runs(tier.Long)
	seeds := uint64(1)
	if full {
		seeds = 4
	}
	for seed := *yearSeed; seed < *yearSeed+seeds; seed++ {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			onSite(t, func(s *site) { newYear(s, seed).live(full) })
		})
	}
}

type year struct {
	*site
	random    *rand.Rand
	care      backup.Care
	model     keyModel
	points    []modelPoint // of the last week
	taken     []modelPoint // the good full backups
	lost      []modelPoint // the states before the wipes
	lastTaken string
	lease     int64 // the last one granted
	token     string
	firstID   hexid.ID
	heap      int64
}

func newYear(s *site, seed uint64) *year {
	keep, err := retention.Parse(retention.Default)
	s.must(err)
	return &year{
		site: s, random: rand.New(rand.NewPCG(seed, 0)), token: "etcd-cluster",
		care:  backup.Care{DefaultKeep: keep, VerifyEvery: yearVerifyEvery, PackEvery: 5 * time.Second},
		model: keyModel{revision: 1, keys: map[string]modelKey{}},
	}
}

func (y *year) live(full bool) {
	faults := []func(){
		y.damageSnapshot, y.damageChanges, y.fillDisk, y.restart, y.missChanges, y.restorePoint, y.restoreAsNew,
		func() { y.wipe(installer(y.random.IntN(3))) },
	}
	y.installDefaults(0)
	spread := 110 // of the hours between two days on which they run
	if full {
		spread = 10
		y.runWholeDay()
		y.skip(day)
	}
	y.ordinaryDay()
	y.firstID = y.newest().ClusterID
	y.wipeWith(sameDefaults, noInstaller) // with the same cluster ID, whatever the seed
	for n := range 12 {
		if n == 9 {
			y.encrypt(true)
			y.wipeWith(newIDs, sameDefaults)
		}
		order := y.random.Perm(len(faults) * 2)
		for month := time.Now().UTC().Month(); time.Now().UTC().Month() == month; {
			y.skip(time.Duration(20+y.random.IntN(spread)) * time.Hour)
			y.ordinaryDay()
			if order[0] < len(faults) {
				faults[order[0]]()
				y.noteBackup()
				y.write(3, false)
			}
			order = append(order[1:], order[0])
			y.expect(y.health.Err() == nil && y.metric("prune_failed") == 0, "the day ends healthy")
		}
		y.stop()
		y.checkRestores()
		y.releaseLost()
		y.checkBounds()
	}
}

func (y *year) ordinaryDay() {
	before := y.store.requests.Load()
	y.run(y.care)
	y.expect(y.said("full backup prod") && !y.said("GAP"), "the day begins with a backup, and without a gap")
	y.noteBackup()
	y.write(8, false)
	y.compact(y.model.revision - 2)
	if y.random.IntN(4) == 0 {
		pass(yearVerifyEvery)
		y.expect(y.said("verified again") && !y.said("FAILED"), "verification passes")
	}
	y.within("requests of a day", y.store.requests.Load()-before, yearDayRequests)
}

// runWholeDay uses the default intervals.
func (y *year) runWholeDay() {
	y.run(backup.Care{DefaultKeep: y.care.DefaultKeep, VerifyEvery: day})
	for range 4 {
		y.write(8, false)
		pass(6 * time.Hour)
		y.noteBackup()
	}
	y.expect(len(y.taken) == 4 && y.health.Err() == nil, "a backup is taken every six hours")
	y.t.Logf("an almost idle day takes %d requests", y.store.requests.Load())
}

// noteBackup records the newest backup if it is new. Nothing may have been written since it was taken.
func (y *year) noteBackup() {
	if m := y.newest(); m.ID != y.lastTaken {
		y.lastTaken = m.ID
		y.taken = append(y.taken, modelPoint{keyModel: y.model.clone(), at: m.Taken, backup: m.ID})
	}
}

func (y *year) write(n int, late bool) {
	for range n {
		y.request()
		pass(200 * time.Millisecond)
		y.points = append(y.points, modelPoint{keyModel: y.model.clone(), at: time.Now(), late: late})
		pass(200 * time.Millisecond)
	}
	pass(3 * time.Second)
}

// request makes at least one revision.
func (y *year) request() {
	ctx := y.t.Context()
	key := fmt.Sprintf("k%02d", y.random.IntN(30))
	attach := int64(0)
	switch old := y.model.keys[key].lease; {
	case old != 0:
		_, err := y.client.Revoke(ctx, clientv3.LeaseID(old))
		y.must(err)
		y.model.remove(func(_ string, k modelKey) bool { return k.lease == old })
	case y.random.IntN(20) == 0:
		_, err := y.client.Delete(ctx, key[:2], clientv3.WithPrefix())
		y.must(err)
		y.model.remove(func(name string, _ modelKey) bool { return strings.HasPrefix(name, key[:2]) })
	case y.random.IntN(4) == 0:
		y.lease++
		attach = y.lease
		grant := &pb.LeaseGrantRequest{ID: attach, TTL: yearLeaseTTL + attach}
		_, err := pb.NewLeaseClient(y.client.ActiveConnection()).LeaseGrant(ctx, grant)
		y.must(err)
	}
	value := make([]byte, y.random.IntN(2000))
	for i := range value {
		value[i] = byte(y.random.Uint32())
	}
	put, err := y.client.Put(ctx, key, string(value), clientv3.WithLease(clientv3.LeaseID(attach)))
	y.must(err)
	y.model.put(key, value, attach)
	y.expect(put.Header.Revision == y.model.revision, "the model has the member's revision")
}

func (y *year) compact(revision int64) {
	_, err := y.client.Compact(y.t.Context(), revision, clientv3.WithCompactPhysical())
	y.must(err)
}

// damageSnapshot loses no point, because the backup before it and all changes are intact.
func (y *year) damageSnapshot() {
	y.taken = y.taken[:len(y.taken)-1]
	if len(y.taken) == 0 {
		y.points = nil
	}
	y.damage(filepath.Join(y.dir, y.newest().File))
}

// damageChanges loses the points between the last backup and its replacement.
func (y *year) damageChanges() {
	segments := y.files("*.log/*")
	y.write(2, false)
	y.forgetAfter(y.newest().Revision)
	y.damage(segments[len(segments)-1])
}

func (y *year) damage(file string) {
	y.flip(file)
	pass(2 * yearVerifyEvery)
	y.expect(y.said("VERIFICATION FAILED") && y.newest().ID != y.lastTaken, "damage leads to a new backup")
}

func (y *year) forgetAfter(revision int64) {
	y.points = slices.DeleteFunc(y.points, func(p modelPoint) bool { return p.revision > revision })
}

func (y *year) fillDisk() {
	y.diskBytes.Store(1)
	y.write(8, true)
	pass(yearVerifyEvery)
	y.expect(y.health.Err() != nil && y.upkeep().Space != "", "a full disk is reported")
	y.diskBytes.Store(0)
	pass(3 * yearVerifyEvery)
	y.expect(y.upkeep().Space == "" && y.newest().ID == y.lastTaken, "it passes, and does not count as damage")
}

// restart also leaves what a kill during a backup would.
func (y *year) restart() {
	y.stopRun()
	part := filepath.Join(y.dir, manifest.NewName("prod")+".db.part")
	y.must(os.WriteFile(part, []byte("half a snapshot"), 0o600))
	y.write(5, true)
	y.run(y.care)
	y.expect(!y.said("GAP") && !y.said("full backup"), "the run resumes")
}

func (y *year) missChanges() {
	y.stopRun()
	archived := y.model.revision
	y.write(5, true)
	y.forgetAfter(archived)
	y.compact(y.model.revision - 1)
	y.run(y.care)
	y.expect(y.said("GAP: changes are missing"), "the gap is reported")
}

// restorePoint goes back a few writes, with the jump of `cluster restore`.
func (y *year) restorePoint() {
	p := y.points[len(y.points)-1-y.random.IntN(8)]
	y.restoreTo(p.keyModel, y.model.revision-p.revision+backup.KubernetesBump-1)
	y.expect(!y.said("GAP"), "no change is missing")
}

// restoreAsNew changes the cluster ID.
func (y *year) restoreAsNew() {
	y.token += "+"
	y.restoreTo(y.model, backup.KubernetesBump)
}

// installer is what writes to a member first after a wipe.
type installer int

const (
	noInstaller installer = iota
	sameDefaults
	newIDs // the same keys, with other values of the same length
)

func (y *year) installDefaults(id uint64) {
	value := fmt.Sprintf("%016x", id)
	for _, key := range y.install(value) {
		y.model.put(key, []byte(value), 0)
	}
}

func (y *year) wipeWith(all ...installer) {
	for _, by := range all {
		y.skip(day)
		y.ordinaryDay()
		y.wipe(by)
		y.noteBackup()
	}
}

// wipe empties the member. Its clients go on, and a day and a prune pass before the data is restored.
func (y *year) wipe(by installer) {
	before := y.model
	points := y.points
	y.wipeMember()
	y.model = keyModel{revision: 1, keys: map[string]modelKey{}}
	switch by {
	case sameDefaults:
		y.installDefaults(0)
	case newIDs:
		y.installDefaults(y.random.Uint64())
	}
	y.write(y.random.IntN(30), true)
	y.run(y.care)
	y.noteBackup()
	y.skip(day)
	y.run(y.care)
	y.noteBackup()
	reported := y.site.lost() != nil && y.metric("cluster_emptied") == 1
	y.expect(reported, "the loss is reported")
	kept := y.kept()
	y.expect(len(kept) == len(y.lost)+1, fmt.Sprint("exactly the states before the wipes are kept: ", kept))
	lost := kept[len(kept)-1]
	y.lost = append(y.lost, modelPoint{keyModel: before.clone(), at: lost.Until, backup: lost.Backup})
	// A revision that was used again means its later use.
	y.points = slices.DeleteFunc(points, func(p modelPoint) bool { return p.revision <= y.model.revision })

	y.stopRun()
	bump := max(y.model.revision-before.revision, 0) + backup.KubernetesBump
	y.restoreMember(backup.Point{Time: lost.Until}, y.token, bump)
	y.model = before
	y.model.revision += bump
	y.run(y.care)
	y.expect(y.site.lost() == nil && y.metric("cluster_emptied") == 0, "the restore ends the alert")
}

// releaseLost checks the states before the wipes, and then removes those that have outlived the policy.
func (y *year) releaseLost() {
	y.lost = slices.DeleteFunc(y.lost, func(p modelPoint) bool {
		y.checkRestore(backup.RewindOptions{To: backup.Point{Time: p.at}}, p.keyModel)
		if time.Since(p.at) < 7*30*day {
			return false
		}
		_, err := backup.PruneEnding(y.t.Context(), y.url, p.backup, false)
		y.must(err)
		_, err = backup.Prune(y.t.Context(), y.url, "", y.care.DefaultKeep, false)
		y.must(err)
		return true
	})
}

func (y *year) restoreTo(state keyModel, bump int64) {
	y.stopRun()
	y.restoreMember(backup.Point{Revision: state.revision}, y.token, bump)
	y.model = state.clone()
	y.model.revision += bump
	y.run(y.care)
}

func (y *year) checkRestores() {
	y.points = slices.DeleteFunc(y.points, func(p modelPoint) bool { return time.Since(p.at) > 7*day })
	y.checkRestore(backup.RewindOptions{}, y.model)
	picks := []modelPoint{y.points[0]}
	for range 6 {
		picks = append(picks, y.points[y.random.IntN(len(y.points))])
	}
	for _, p := range picks {
		to := backup.Point{Revision: p.revision}
		if !p.late && y.random.IntN(2) == 0 && p.revision != y.model.revision {
			to = backup.Point{Time: p.at}
		}
		y.checkRestore(backup.RewindOptions{To: to}, p.keyModel)
	}
	for _, p := range keptByDefault(y.taken) {
		y.expect(len(y.files(p.backup+".*")) >= 2, "the policy keeps "+p.backup)
		if y.random.IntN(4) == 0 {
			y.checkRestore(backup.RewindOptions{Backup: p.backup}, p.keyModel)
		}
	}
}

func (y *year) checkRestore(o backup.RewindOptions, want keyModel) {
	what := fmt.Sprintf("the restore of %s %s", o.To, o.Backup)
	o.Archive = y.url
	o.File = filepath.Join(y.t.TempDir(), "restored.db")
	before := y.store.requests.Load()
	at, err := backup.Rewind(y.t.Context(), o)
	y.expect(err == nil, fmt.Sprintf("%s works: %v", what, err))
	y.within("requests of "+what, y.store.requests.Load()-before, yearRequests)
	info, err := os.Stat(o.File)
	y.must(err)
	y.within("bytes of "+what, info.Size(), yearStoreBytes)
	y.expect(at.Revision == want.revision && maps.Equal(y.readKeys(o.File), want.keys), what+" equals the model")
}

// readKeys returns the keys of a snapshot, and checks their leases.
func (y *year) readKeys(file string) map[string]modelKey {
	b, err := backend.Open(backend.Options{Path: file, NoSync: true})
	y.must(err)
	defer b.Close()
	keys := map[string]modelKey{}
	y.must(b.Scan("key", nil, nil, func(_, record []byte) bool {
		var kv mvccpb.KeyValue
		y.must(proto.Unmarshal(record, &kv))
		keys[string(kv.Key)] = modelOf(&kv)
		if kv.Version == 0 { // a deletion, or the record of a revision jump
			delete(keys, string(kv.Key))
		}
		return true
	}))
	leases, err := lease.Open(b, lease.Options{})
	y.must(err)
	for name, k := range keys {
		l, exists := leases.Get(k.lease)
		y.expect(k.lease == 0 || exists, name+" has its lease")
		if k.lease != 0 && y.model.keys[name].lease == k.lease { // Run cannot ask for one that was soon revoked
			y.expect(l.TTL == yearLeaseTTL+k.lease, name+" has its TTL")
		}
	}
	return keys
}

// checkRetention allows for two clusters: a wipe brings back the first cluster ID, whose backups the policy counts
// separately. All the IDs that restores gave must count as one cluster.
func (y *year) checkRetention() {
	all := y.backups()
	restored := lists.Filter(all, func(m manifest.Manifest) bool { return m.ClusterID != y.firstID })
	lines := ownership.Lines(lists.Map(all, index.Identity))
	for _, m := range restored {
		y.expect(lines[m.ClusterID] == lines[restored[0].ClusterID], m.ID+" continues the earlier backups")
	}
	lost := int64(len(y.lost))
	y.within("full backups after restores", int64(len(restored))-lost, yearBackups)
	y.within("full backups with the first ID", int64(len(all)-len(restored))-lost, yearBackups)
	y.within("bytes in the archive", y.usedBytes(), (yearBackups+lost)*yearBackupBytes)
}

func (y *year) checkBounds() {
	before := y.store.requests.Load()
	_, err := backup.Latest(y.t.Context(), y.url, "prod")
	y.must(err)
	y.upkeep()
	y.within("requests of top", y.store.requests.Load()-before, yearRequests)
	y.checkRetention()
	y.within("leftovers", int64(len(y.files(".*"))+len(y.files("*.db.*"))), 0)
	old := slices.DeleteFunc(y.files("*.log"), func(path string) bool {
		name, _ := manifest.ParseName(filepath.Base(path))
		return time.Since(name.Time) < 31*day
	})
	y.within("logs older than a month", int64(len(old)), 4*int64(len(y.lost)))

	pass(time.Minute)
	emptyPools()
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	if y.heap == 0 {
		y.heap = int64(memory.HeapAlloc)
	}
	y.within("growth of the heap", int64(memory.HeapAlloc)-y.heap, yearHeapBytes)
	y.t.Logf("%s: %d backups, %d KiB, heap %d KiB", time.Now().UTC().Format(time.DateOnly), len(y.backups()),
		y.usedBytes()>>10, memory.HeapAlloc>>10)
}

func (y *year) within(what string, got, limit int64) {
	y.t.Helper()
	if got > limit {
		y.t.Errorf("%s: %s: %d, above %d", time.Now().UTC().Format(time.DateOnly), what, got, limit)
	}
}
