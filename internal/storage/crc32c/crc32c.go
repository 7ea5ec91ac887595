// Package crc32c computes CRC-32 with the Castagnoli polynomial, the checksum used in etcd's and
// Theseus's files. It builds its tables on first use, to keep command startup fast.
package crc32c

import "hash/crc32"

// Update adds b to a checksum.
func Update(sum uint32, b []byte) uint32 {
	return crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), b)
}

// Checksum is that of b.
func Checksum(b []byte) uint32 { return Update(0, b) }
