package h2

import (
	"encoding/binary"
	"io"
)

// A gRPC client hands over only whole messages. A trusted peer that wants to process a large response
// as it arrives sends PiecesHeader. A message above wholeBytes then reaches it as an announcement,
// followed by its bytes in messages of at most pieceBytes. The announcement is a message that holds gRPC's
// prefix for the whole. It begins with a zero byte, as no protobuf message does.
const (
	PiecesHeader = "theseus-pieces"

	wholeBytes = 64 << 10
	pieceBytes = 32 << 10
)

// Announced reports whether msg announces a message in pieces, and returns the size of that message.
func Announced(msg []byte) (size int, ok bool) {
	if len(msg) != prefixBytes || msg[0] != 0 {
		return 0, false
	}
	return int(binary.BigEndian.Uint32(msg[1:])), true
}

// inPieces reports whether large responses are sent in pieces.
func (call *Call) inPieces() bool {
	if !call.c.trusted || call.enc != "" {
		return false
	}
	_, asked := call.Header(PiecesHeader)
	return asked
}

// sendPieces is sendMessage for a message in pieces.
func (call *Call) sendPieces(msg []byte, ours bool) {
	call.sendMessage(0, prefixOf(len(msg)), true)
	for len(msg) > 0 {
		n := min(len(msg), pieceBytes)
		call.sendMessage(0, msg[:n], ours)
		msg = msg[n:]
	}
}

// framer reads a message from a source and adds gRPC's prefix before each piece.
type framer struct {
	from    io.Reader
	piece   int    // the size of all pieces but the last
	pending []byte // comes before the next byte of from
	inPiece int    // bytes left of the current piece
	after   int    // bytes of the later pieces
}

// framed returns the DATA of a message that is read from r, and its length.
func (call *Call) framed(r io.Reader, size int) (io.Reader, int) {
	if size <= wholeBytes || !call.inPieces() {
		return &framer{from: r, pending: prefixOf(size), inPiece: size}, prefixBytes + size
	}
	f := &framer{from: r, piece: pieceBytes, pending: append(prefixOf(prefixBytes), prefixOf(size)...), after: size}
	pieces := (size + pieceBytes - 1) / pieceBytes
	return f, len(f.pending) + pieces*prefixBytes + size
}

// prefixOf returns gRPC's prefix for an uncompressed message.
func prefixOf(size int) []byte { return binary.BigEndian.AppendUint32([]byte{0}, uint32(size)) }

func (f *framer) Read(p []byte) (int, error) {
	if len(f.pending) == 0 && f.inPiece == 0 {
		if f.after == 0 {
			return 0, io.EOF
		}
		f.inPiece = min(f.after, f.piece)
		f.after -= f.inPiece
		f.pending = prefixOf(f.inPiece)
	}
	if len(f.pending) > 0 {
		n := copy(p, f.pending)
		f.pending = f.pending[n:]
		return n, nil
	}
	n, err := f.from.Read(p[:min(len(p), f.inPiece)])
	f.inPiece -= n
	return n, err
}
