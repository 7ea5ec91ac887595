package backend

import (
	"bytes"
	"fmt"
	"hash/fnv"
)

// listAboveBytes is the size from which a file may not be in memory.
const listAboveBytes = 2 << 30

// listFree gives a large file the list of its free pages, which neither a crash nor etcd leaves.
// bbolt would find them by reading every page, one at a time and unchecked; here they are known. It is
// a transaction as one of bbolt's (docs/format/db.md): new pages at the end, a sync, the other meta page, a sync.
func (p *pageFile) listFree(o Options) error {
	if p.now.freelist != noFreelist || o.CheckpointAbove == 0 || p.log.path == "" || p.bad != nil ||
		p.voucher == 0 && p.now.size() <= listAboveBytes {
		return nil
	}
	if err := p.ready(); err != nil {
		return err
	}
	list := p.freelistPage()
	for _, page := range [][]byte{list, p.metaWith(list)} {
		_, err := p.f.WriteAt(page, int64(order.Uint64(page))*p.pageSize)
		if err == nil && !o.NoSync {
			err = p.f.Sync()
		}
		if err != nil {
			return fmt.Errorf("list the free pages of %s: %w", p.file, err)
		}
	}
	return p.advance()
}

// freelistPage makes the list, with its overflow, for the end of the file.
func (p *pageFile) freelistPage() []byte {
	const head = pageHeaderBytes + 8 // with the count, as a long list has it
	b := make([]byte, head)
	for id := uint64(2); id < p.now.pages; id++ {
		if !p.isUsed(id) {
			b = order.AppendUint64(b, id)
		}
	}
	order.PutUint64(b, p.now.pages)
	order.PutUint16(b[8:], flagFreelist)
	order.PutUint16(b[10:], 0xFFFF)
	order.PutUint32(b[12:], uint32(int64(len(b)-1)/p.pageSize))
	order.PutUint64(b[pageHeaderBytes:], uint64(len(b)-head)/8)
	return append(b, make([]byte, -int64(len(b))&(p.pageSize-1))...)
}

// metaWith makes the meta page of the next transaction, which adds the list and nothing else.
func (p *pageFile) metaWith(list []byte) []byte {
	from := p.data
	if m, _ := readMeta(from); m != p.now {
		from = from[p.pageSize:]
	}
	page, txid := bytes.Clone(from[:p.pageSize]), p.now.txid+1
	m := page[pageHeaderBytes:]
	order.PutUint64(page, txid%2)
	order.PutUint64(m[32:], p.now.pages)
	order.PutUint64(m[40:], p.now.pages+uint64(int64(len(list))/p.pageSize))
	order.PutUint64(m[48:], txid)
	sum := fnv.New64a()
	_, _ = sum.Write(m[:56])
	order.PutUint64(m[56:], sum.Sum64())
	return page
}
