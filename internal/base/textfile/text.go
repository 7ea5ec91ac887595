// Package textfile reads the files that people write: settings, scripts, passwords and keys.
// It bounds their size, reads them as UTF-8 unless a byte order mark says otherwise, and
// reports mistakes in YAML and JSON by line and key.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Limit is the size of the largest file of a kind, in bytes: a whole number of MiB.
type Limit int64

// The limits are far above the size of real files. docs/reference/values.md lists them.
const (
	Settings Limit = 4 << 20  // an inventory, a configuration file, a password, a key or a CA bundle
	Document Limit = 16 << 20 // a plan, or a file to review
)

func (l Limit) String() string { return fmt.Sprintf("%d MiB", l>>20) }

var (
	// ErrTooLarge is wrapped by the error for input above its [Limit].
	ErrTooLarge = errors.New("larger than the limit")
	// ErrBinary is returned for data with NUL bytes, which includes UTF-32, and UTF-16 without a
	// byte order mark.
	ErrBinary = errors.New("it has NUL bytes, so it is not UTF-8 text: save it as UTF-8")
)

// Read returns the text of a file as [Decode] does.
func Read(path string, limit Limit) ([]byte, error) {
	data, err := ReadRaw(path, limit)
	if err != nil {
		return nil, err
	}
	if data, err = Decode(data); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return data, nil
}

// ReadRaw returns the bytes of a file or pipe. A file above the limit is refused unread.
func ReadRaw(path string, limit Limit) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	if info, err := f.Stat(); err == nil && info.Size() > int64(limit) {
		return nil, tooLarge(path, limit)
	}
	return ReadAll(f, path, limit)
}

// ReadAll returns the bytes of a stream, which errors call name.
func ReadAll(r io.Reader, name string, limit Limit) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if int64(len(data)) > int64(limit) {
		return nil, tooLarge(name, limit)
	}
	return data, err
}

func tooLarge(name string, limit Limit) error {
	return fmt.Errorf("%s is %w of %s", name, ErrTooLarge, limit)
}

// Decode returns text with LF line endings and no byte order mark. Text with the mark of UTF-16
// is converted to UTF-8. Bytes that are not UTF-8, as in a Latin-1 comment, stay as they are; see
// [Mask] for parsers that reject them.
func Decode(data []byte) ([]byte, error) {
	text, err := toUTF8(data)
	if err != nil {
		return nil, err
	}
	unmarked := strings.ReplaceAll("\n"+string(text), "\n\ufeff", "\n")[1:] // concatenated files keep their marks
	return []byte(strings.NewReplacer("\r\r\n", "\n", "\r\n", "\n", "\r", "\n").Replace(unmarked)), nil
}

// toUTF8 follows and removes a byte order mark, and changes nothing else.
func toUTF8(data []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, ErrBinary
	}
	return text, err
}
