// Package textfile reads the files that people write: settings, scripts, passwords and keys.
// It bounds their size, accepts the encodings and line endings that editors save, and reports
// mistakes in YAML and JSON by line and key.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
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
	// ErrBinary is returned for data that is text in no supported encoding.
	ErrBinary = errors.New("not a text file")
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

const byteOrderMark = "\ufeff"

// Decode returns text as UTF-8 with LF line endings and no byte order mark. It reads UTF-8,
// UTF-16 and UTF-32, with or without a mark. Bytes that are not valid UTF-8 are read as
// Windows-1252, a superset of printable Latin-1. Text that needs no change is not copied.
func Decode(data []byte) ([]byte, error) {
	text := toUTF8(data)
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, ErrBinary
	}
	replace := func(from, to string) {
		if bytes.Contains(text, []byte(from)) {
			text = bytes.ReplaceAll(text, []byte(from), []byte(to))
		}
	}
	replace("\r\r\n", "\n") // CRLF that was converted twice
	replace("\r\n", "\n")
	replace("\r", "\n")
	if bytes.IndexByte(bytes.TrimRight(text, "\n"), '\n') < 0 {
		replace("\u0085", "\n")
		replace("\u2028", "\n")
	}
	replace("\n"+byteOrderMark, "\n")                                        // files that were concatenated
	return bytes.TrimRight(bytes.TrimLeft(text, byteOrderMark), "\x1a"), nil // DOS ends a file with Ctrl-Z
}

// toUTF8 changes the encoding and nothing else.
func toUTF8(data []byte) []byte {
	if width, order := wideEncoding(data); width > 0 {
		return fromWide(data, width, order)
	}
	if utf8.Valid(data) {
		return data
	}
	text := make([]byte, 0, len(data)+len(data)/8)
	for len(data) > 0 {
		r, size := utf8.DecodeRune(data)
		if r == utf8.RuneError && size == 1 {
			r = charmap.Windows1252.DecodeByte(data[0])
		}
		text, data = utf8.AppendRune(text, r), data[size:]
	}
	return text
}

// wideEncoding recognizes UTF-32 and UTF-16, by a byte order mark or because most of the
// first characters are ASCII in that encoding. The width is 0 for any other data.
func wideEncoding(data []byte) (width int, order binary.ByteOrder) {
	for _, width := range []int{4, 2} {
		for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
			count, ascii := min(len(data)/width, 512), 0
			for i := range count {
				switch u := codeUnit(data[i*width:], width, order); {
				case i == 0 && u == 0xfeff:
					return width, order
				case u >= '\t' && u < 0x7f:
					ascii++
				}
			}
			if ascii > 1 && 2*ascii > count {
				return width, order
			}
		}
	}
	return 0, nil
}

func codeUnit(data []byte, width int, order binary.ByteOrder) rune {
	if width == 4 {
		return rune(order.Uint32(data))
	}
	return rune(order.Uint16(data))
}

// fromWide converts UTF-16 or UTF-32. Bytes after the last whole unit, such as a newline
// that another tool appended, are kept if they are ASCII.
func fromWide(data []byte, width int, order binary.ByteOrder) []byte {
	text := make([]byte, 0, len(data)/width)
	for ; len(data) >= width; data = data[width:] {
		r := codeUnit(data, width, order)
		if utf16.IsSurrogate(r) && len(data) >= 2*width {
			if pair := utf16.DecodeRune(r, codeUnit(data[width:], width, order)); pair != utf8.RuneError {
				r, data = pair, data[width:]
			}
		}
		text = utf8.AppendRune(text, r)
	}
	return append(text, bytes.ToValidUTF8(bytes.Trim(data, "\x00"), nil)...)
}
