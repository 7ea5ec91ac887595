package h2

import "net"

// recordBytes is the most that one TLS record holds.
const recordBytes = 16 << 10

// inRecords cuts a batch of whole frames into writes, so that no small frame spans two TLS records.
// Node.js passes on the data of each record as it arrives, and its JSON clients often parse it so.
func inRecords(dst net.Buffers, frames []byte) net.Buffers {
	start := 0
	for at := 0; at < len(frames); {
		size := frameHeaderBytes + (int(frames[at])<<16 | int(frames[at+1])<<8 | int(frames[at+2]))
		if size <= recordBytes && (at-start)%recordBytes+size > recordBytes {
			dst, start = append(dst, frames[start:at]), at
		}
		at += size
	}
	return append(dst, frames[start:])
}
