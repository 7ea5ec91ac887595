package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"
	"strings"
	"time"

	"theseus/archive"
	"theseus/internal/ops/lists"
	"theseus/internal/wait"
	"theseus/segment"
)

const (
	packEvery    = 10 * time.Minute
	packSegments = 1000     // in one piece, at the most
	packBytes    = 16 << 20 // before compression
)

// packer makes large pieces of the small ones of logs: a cluster that never rests makes one a
// second. Each segment is in the large one as it was, and goes when that has been read back;
// but the last stays, so that a writer that has slept for long finds its next name taken.
type packer struct {
	store    archive.Store
	segments int
	bytes    int64
	seen     map[string]int64 // of a log, the first segment that may still go into a piece
	left     error            // why segments that are packed were not removed
}

func newPacker(s archive.Store, segments int, bytes int64) *packer {
	return &packer{store: s, segments: segments, bytes: bytes, seen: map[string]int64{}}
}

// log packs what fills a piece and, if the log has ended, the rest.
func (p *packer) log(ctx context.Context, name string, ended bool) error {
	all, err := pieces(ctx, p.store, name)
	if err != nil {
		return err
	}
	if ended {
		p.tidy(ctx, all)
	}
	var small []piece
	var size int64
	for _, one := range way(all, 1, noEnd) {
		if one.from == one.to && one.from >= p.seen[name] {
			small = append(small, one)
			size += one.size
		}
	}
	if len(small) == 0 || !ended && len(small) < p.segments && size < p.bytes {
		return nil
	}
	return p.pack(ctx, name, small, ended)
}

// tidy removes what a crash has left beside the piece that it is packed in, or a store that
// had locked it.
func (p *packer) tidy(ctx context.Context, all []piece) {
	var in piece
	var small []piece
	p.left = nil
	for _, one := range append(all, piece{from: noEnd, to: noEnd}) {
		if one.from <= in.to {
			small = append(small, one)
			continue
		}
		if p.remove(ctx, in, small); p.left != nil {
			return
		}
		in, small = one, nil
	}
}

// pack fills one piece after the other. What is damaged is in none.
func (p *packer) pack(ctx context.Context, log string, small []piece, ended bool) error {
	var group []*segment.Segment
	var size int64
	for r := range ahead(ctx, p.store, small) {
		if r.err != nil && !errors.Is(r.err, errDamaged) {
			return r.err
		}
		if n := len(group); n == p.segments || n > 0 && (r.err != nil || size+r.got[0].PackedBytes() > p.bytes || !r.got[0].GoesOn(group[n-1])) {
			if err := p.replace(ctx, log, group); err != nil {
				return err
			}
			group, size = nil, 0
		}
		if len(group) == 0 {
			p.seen[log] = r.from
		}
		if r.err == nil {
			group = append(group, r.got[0])
			size += r.got[0].PackedBytes()
		}
	}
	if !ended && len(group) < p.segments {
		return nil
	}
	p.seen[log] = small[len(small)-1].to + 1
	return p.replace(ctx, log, group)
}

// replace puts segments into one piece.
func (p *packer) replace(ctx context.Context, log string, group []*segment.Segment) error {
	if len(group) < 2 {
		return nil
	}
	file, err := segment.Pack(group)
	if err != nil {
		return err
	}
	one := piece{from: group[0].Number, to: group[len(group)-1].Number}
	one.name = packName(log, one.from, one.to)
	if err := p.store.Create(ctx, one.name, bytes.NewReader(file)); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	var small []piece
	for _, s := range group {
		small = append(small, piece{name: segmentName(log, s.Number), from: s.Number, to: s.Number})
	}
	p.remove(ctx, one, small)
	return nil
}

// remove removes all but the last of some segments, if what they are packed in can be read.
func (p *packer) remove(ctx context.Context, in piece, small []piece) {
	small = lists.Filter(small, func(s piece) bool { return s.to < in.to })
	if len(small) == 0 {
		return
	}
	if _, p.left = in.load(ctx, p.store); p.left == nil {
		p.left = removeAll(ctx, p.store, lists.Map(small, func(s piece) string { return s.name }))
	}
}

// packs makes the archive's many small objects fewer, now and then.
func (r *runner) packs(ctx context.Context) {
	p := newPacker(r.store, packSegments, packBytes)
	ended := map[string]int{} // looks at logs that have ended
	told := false
	for range wait.Every(ctx, cmp.Or(r.o.Care.PackEvery, packEvery), nil) {
		r.proving.Lock()
		err := r.pack(ctx, p, ended)
		r.proving.Unlock()
		locked := new(archive.LockedError)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			r.o.Tell("cannot pack segments: " + oneLine(err))
		case p.left != nil && !errors.As(p.left, &locked) && !told:
			told = true
			r.o.Tell("cannot remove the small segments after packing; they remain until prune removes the log: " + oneLine(p.left))
		}
	}
}

func (r *runner) pack(ctx context.Context, p *packer, ended map[string]int) error {
	top, err := r.store.List(ctx, "")
	if err != nil {
		return err
	}
	r.mu.Lock()
	own := r.log
	r.mu.Unlock()
	for _, o := range top {
		name, ok := strings.CutSuffix(o.Name, logSuffix+"/")
		if ours, _ := path.Match(r.o.Cluster+"-????????T??????Z-????", name); !ok || !ours || ended[name] == 2 {
			continue
		}
		if err := p.log(ctx, name, name != own); err != nil {
			return err
		}
		if name != own { // the first look may come before the writer has said that the log is its own
			ended[name]++
		}
	}
	return nil
}
