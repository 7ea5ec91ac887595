// Package storehash gets the HashKV of a live member without stalling it.
//
// etcd holds its backend's read lock while it computes a hash, and commits nothing until it is done:
// a second per gigabyte from the page cache, and over half a minute from the disk. A snapshot takes
// no such lock. So etcd is asked for a hash only if its store is at most [SmallBytes]. Of a larger
// one a snapshot is streamed as fast as its clients allow and reduced to a [Digest], from which the
// same hash is computed here. Nothing is written to disk. Theseus hashes without blocking writes,
// and is always asked directly.
//
// An open snapshot has costs of its own. etcd cannot reuse pages that are freed meanwhile, so its
// file grows with every commit; [Member.Digest] gives up before the file reaches the quota. A
// defragmentation, and a file that outgrows its memory map (10 GiB, or 110% of a configured quota),
// block the member until the stream ends.
//
// [Member] talks to one member. [Collect] gets comparable hashes from several.
package storehash
