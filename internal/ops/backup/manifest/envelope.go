package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"theseus/internal/storage/crc32c"
)

// ErrFormat means that a file has a format version that this release does not know.
var ErrFormat = errors.New("use the Theseus release that wrote it")

// envelope is the file of a manifest or of another record about backups. The checksum is the CRC-32C of
// the payload's JSON without spaces, so that the file may be indented.
type envelope struct {
	Format   int             `json:"format"`
	Checksum string          `json:"checksum"`
	Backup   json.RawMessage `json:"backup"`
}

// Wrap encodes a payload with its format version and checksum.
func Wrap[T any](format int, payload T) ([]byte, error) {
	raw, err := json.Marshal(payload)
	if err != nil {
		return nil, err
	}
	out, err := json.MarshalIndent(envelope{Format: format, Checksum: checksum(raw), Backup: raw}, "", "  ")
	return append(out, '\n'), err
}

// Unwrap checks and decodes what Wrap wrote. Errors begin with name.
func Unwrap[T any](format int, name string, file []byte) (T, error) {
	var e envelope
	var payload, none T
	if err := json.Unmarshal(file, &e); err != nil {
		return none, fmt.Errorf("%s: %w", name, err)
	}
	if e.Format != format {
		return none, fmt.Errorf("%s has format %d, but this release supports %d: %w", name, e.Format, format, ErrFormat)
	}
	var raw bytes.Buffer
	if err := json.Compact(&raw, e.Backup); err != nil {
		return none, fmt.Errorf("%s contains no backup", name)
	}
	if sum := checksum(raw.Bytes()); sum != e.Checksum {
		return none, fmt.Errorf("%s has checksum %q, but its content has %q: it was modified after it was written",
			name, e.Checksum, sum)
	}
	if err := json.Unmarshal(raw.Bytes(), &payload); err != nil {
		return none, fmt.Errorf("%s: %w", name, err)
	}
	return payload, nil
}

func checksum(raw []byte) string { return fmt.Sprintf("%08x", crc32c.Checksum(raw)) }
