package salvage_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/storage/boltpage"
	"theseus/test/harness/cluster"
)

const megabyte = 1_000_000

// BenchmarkSalvage salvages a database of THESEUS_GB gigabytes that etcd has written, with ten pages zeroed
// and the five log segments that etcd keeps. It fails if that takes more than 512 MB for each gigabyte.
func BenchmarkSalvage(b *testing.B) {
	gb, err := strconv.ParseFloat(cmp.Or(os.Getenv("THESEUS_GB"), "1"), 64)
	check(b, err)
	valueBytes, err := strconv.Atoi(cmp.Or(os.Getenv("THESEUS_VALUE_BYTES"), "1100"))
	check(b, err)
	args := []string{"--quota-backend-bytes", "100000000000", "--unsafe-no-fsync", "--snapshot-count", "1000"}
	m := cluster.New(b, cluster.Options{Binary: cluster.Etcd(b, "3.5"), Args: args}).Members[0]
	size := int64(gb * 1000 * megabyte)
	keys := fillTo(b, m, size, valueBytes)
	m.Stop()
	segments, err := filepath.Glob(filepath.Join(m.Dir, "member/wal/*.wal"))
	check(b, err)
	for _, name := range segments[:max(len(segments)-5, 1)] { // etcd purges them only twice a minute
		check(b, os.Remove(name))
	}
	db, err := os.OpenFile(filepath.Join(m.Dir, dbFile), os.O_WRONLY, 0)
	check(b, err)
	for i := range int64(10) {
		_, err := db.WriteAt(make([]byte, pageBytes), (i+1)*size/11/int64(pageBytes)*int64(pageBytes))
		check(b, err)
	}
	check(b, db.Close())

	cmd := exec.Command(cluster.Theseus(b).Path, "offline", "salvage", "--best-effort", "--data-dir", m.Dir, "--output-dir", b.TempDir())
	began := time.Now()
	out, err := cmd.CombinedOutput()
	fmt.Printf("%s", out)
	check(b, err)
	state := cmd.ProcessState
	resident := state.SysUsage().(*syscall.Rusage).Maxrss << 10 // Linux counts in KiB
	fmt.Printf("%g GB, %d keys of %d bytes: %.1f s, %.1f s of CPU, %d MB resident\n", gb, keys, valueBytes,
		time.Since(began).Seconds(), (state.UserTime() + state.SystemTime()).Seconds(), resident/megabyte)
	var salvaged int
	_, summary, _ := bytes.Cut(out, []byte("Salvaged "))
	_, err = fmt.Sscan(string(summary), &salvaged)
	if check(b, err); salvaged < keys-10*(2+pageBytes/valueBytes) || float64(resident) > max(gb, 1)*512*megabyte {
		b.Errorf("%d of %d keys, with %d MB", salvaged, keys, resident/megabyte)
	}
}

// fillTo writes random values to scattered keys, ten in a request, until the database has a size.
func fillTo(b *testing.B, m *cluster.Member, size int64, valueBytes int) (keys int) {
	const scatter = 0x9e3779b97f4a7c15 // odd, so no two keys are equal
	c := m.Client()
	value := make([]byte, valueBytes)
	for {
		status, err := m.Status(b.Context())
		if check(b, err); status.DbSize >= size {
			return keys
		}
		for range 100 {
			var ops []clientv3.Op
			for range 10 {
				keys++
				_, _ = rand.Read(value) // never fails
				ops = append(ops, clientv3.OpPut(fmt.Sprintf("/registry/pods/%016x", uint64(keys)*scatter), string(value)))
			}
			_, err := c.Txn(b.Context()).Then(ops...).Commit()
			check(b, err)
		}
	}
}

// BenchmarkSurgery counts the keys that salvage and `bbolt surgery` get from the same damaged files.
func BenchmarkSurgery(b *testing.B) {
	const seeds = 40
	dir := b.TempDir()
	s := surgeon{B: b, program: os.Getenv("THESEUS_BBOLT"), file: filepath.Join(dir, "db")}
	if s.program == "" {
		b.Fatal("set THESEUS_BBOLT to the bbolt program")
	}
	h := newHistory(b, cluster.Etcd(b, "3.5"), 1, 0, 200)
	results := map[string][]map[string]*mvccpb.KeyValue{}
	for seed := range uint64(seeds) {
		w := h.disks[0].damage(mathrand.New(mathrand.NewPCG(seed, 2)), pageDamage)
		in := filepath.Join(dir, "in")
		w.files.write(b, in)
		results["salvage"] = append(results["salvage"], runSalvage(b, in, in+".out", "--best-effort").keys)
		check(b, os.RemoveAll(filepath.Join(in, "member", "wal")))
		results["salvage, no log"] = append(results["salvage, no log"], runSalvage(b, in, in+".out", "--best-effort").keys)
		results["surgery"] = append(results["surgery"], s.operate(h, w))
	}
	for tool, all := range results {
		var usable, right, wrong int
		for _, keys := range all {
			usable += min(len(keys), 1)
			right += h.countRight(keys)
			wrong += len(keys) - h.countRight(keys)
		}
		fmt.Printf("%s: a result for %d of %d files; %d of %d keys right, %d stale or wrong\n",
			tool, usable, seeds, right, seeds*len(h.final), wrong)
	}
}

func (h *history) countRight(keys map[string]*mvccpb.KeyValue) (right int) {
	for key, kv := range keys {
		if bytes.Equal(kv.Value, h.final[key].GetValue()) {
			right++
		}
	}
	return right
}

// surgeon uses bbolt as well as it can be used: it knows which pages are damaged, and which attempt is the best.
type surgeon struct {
	*testing.B
	program, file string
}

// run replaces the file by the output of a command, if that succeeds. A damaged tree can make bbolt loop.
func (s surgeon) run(args ...string) bool {
	ctx, cancel := context.WithTimeout(s.Context(), 3*time.Second)
	defer cancel()
	next := s.file + ".next"
	check(s, os.RemoveAll(next))
	return exec.CommandContext(ctx, s.program, append(args, "--output", next, s.file)...).Run() == nil && os.Rename(next, s.file) == nil
}

// operate replaces each damaged node by an empty leaf, with and without going back to the previous commit.
func (s surgeon) operate(h *history, w wreckedDisk) (best map[string]*mvccpb.KeyValue) {
	intact := h.disks[0].files[dbFile]
	isHead := func(page int) bool { return int(boltpage.Page(intact[page*pageBytes:]).ID()) == page }
	isSmallLeaf := func(page int) bool { return isHead(page) && intact[page*pageBytes+8] == 2 && isHead(page+1) }
	leaf := 2
	for !isSmallLeaf(leaf) || slices.Contains(w.pages, leaf) {
		leaf++
	}
	db := make([]byte, len(intact))
	copy(db, w.files[dbFile])
	if isZeroed := db[16] == 0; isZeroed { // the surgery commands need the first meta page
		copy(db[8:pageBytes], db[pageBytes+8:])
	}
	check(s, os.WriteFile(s.file, db, 0o600))
	for _, page := range w.pages {
		for !isHead(page) {
			page--
		}
		if page > 1 {
			s.run("surgery", "copy-page", "--from-page", strconv.Itoa(leaf), "--to-page", strconv.Itoa(page))
			s.run("surgery", "clear-page", "--pageId", strconv.Itoa(page))
		}
	}
	cleared := read(s, s.file)
	for _, revert := range []bool{false, true} {
		check(s, os.WriteFile(s.file, cleared, 0o600))
		if revert {
			s.run("surgery", "revert-meta-page")
		}
		if !s.run("compact", "--no-sync") {
			continue
		}
		if keys, _, err := stored(s.file); err == nil && h.countRight(keys) > h.countRight(best) {
			best = keys
		}
	}
	return best
}
