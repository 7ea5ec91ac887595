package jsonstream

import (
	"bufio"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// inputBytes is the size of the read buffer. It is a multiple of 3, so that base64 pads only at the end.
	inputBytes = 3 << 10
	// outputBytes is how much JSON is collected for one write.
	outputBytes = 32 << 10
)

var errMalformed = errors.New("malformed protobuf message")

// transcoder turns protobuf into the JSON that protojson makes with UseProtoNames, without holding the
// message. It supports the field types of etcd's responses, and needs the elements of a list to be adjacent.
type transcoder struct {
	in     *bufio.Reader
	offset int // of the next byte of in
	w      io.Writer
	out    []byte // not yet written
}

// transcode reads a message of size bytes from r, and writes its JSON to w between two texts.
func transcode(w io.Writer, r io.Reader, size int, d protoreflect.MessageDescriptor, before, after string) error {
	t := transcoder{in: bufio.NewReaderSize(r, inputBytes), w: w, out: make([]byte, 0, outputBytes+2*inputBytes)}
	t.out = append(t.out, before...)
	if err := t.message(d, size, protowire.DefaultRecursionLimit); err != nil {
		return fmt.Errorf("convert %s to JSON: %w", d.Name(), err)
	}
	_, err := w.Write(append(t.out, after...))
	return err
}

// ReadByte implements io.ByteReader.
func (t *transcoder) ReadByte() (byte, error) {
	t.offset++
	return t.in.ReadByte()
}

// message converts the next size bytes, in which messages may nest depth deep.
func (t *transcoder) message(d protoreflect.MessageDescriptor, size, depth int) error {
	if depth == 0 {
		return errMalformed
	}
	t.out = append(t.out, '{')
	var o object
	for end := t.offset + size; t.offset < end; {
		number, wire, n, err := t.fieldHead(end)
		if err != nil {
			return err
		}
		switch field := d.Fields().ByNumber(number); {
		case field == nil && wire == protowire.BytesType:
			err = t.chunks(int(n), func([]byte) {})
		case field == nil, n == 0 && !field.IsList() && !field.HasPresence():
			// Unknown fields and zero values are left out.
		default:
			if t.out, err = o.appendName(t.out, field); err != nil {
				return err
			}
			if wire == protowire.VarintType {
				t.out, err = appendVarint(t.out, field, n)
			} else {
				err = t.delimited(field, int(n), depth)
			}
		}
		if err != nil {
			return err
		}
		if err := t.spill(); err != nil {
			return err
		}
	}
	t.out = append(o.endField(t.out), '}')
	return nil
}

// fieldHead reads a tag and the varint after it, which is a value or a length. The field must not pass end.
func (t *transcoder) fieldHead(end int) (number protowire.Number, wire protowire.Type, n uint64, err error) {
	tag, err := binary.ReadUvarint(t)
	if err != nil {
		return 0, 0, 0, err
	}
	if n, err = binary.ReadUvarint(t); err != nil {
		return 0, 0, 0, err
	}
	number, wire = protowire.DecodeTag(tag)
	fits := wire == protowire.VarintType || (wire == protowire.BytesType && n <= uint64(end-t.offset))
	if !number.IsValid() || t.offset > end || !fits {
		return 0, 0, 0, errMalformed
	}
	return number, wire, n, nil
}

// delimited converts a value of size bytes.
func (t *transcoder) delimited(field protoreflect.FieldDescriptor, size, depth int) error {
	switch kind := field.Kind(); {
	case kind == protoreflect.MessageKind && !field.IsMap():
		return t.message(field.Message(), size, depth-1)
	case kind == protoreflect.BytesKind:
		t.out = append(t.out, '"')
		err := t.chunks(size, func(b []byte) { t.out = base64.StdEncoding.AppendEncode(t.out, b) })
		t.out = append(t.out, '"')
		return err
	case kind == protoreflect.StringKind: // names and URLs, which are no larger than a request
		var text []byte
		if err := t.chunks(size, func(b []byte) { text = append(text, b...) }); err != nil {
			return err
		}
		quoted, err := json.Marshal(string(text))
		t.out = append(t.out, quoted...)
		return err
	}
	return unsupported(field)
}

// chunks passes the next size bytes to use, inputBytes at a time.
func (t *transcoder) chunks(size int, use func([]byte)) error {
	for end := t.offset + size; t.offset < end; {
		b, err := t.in.Peek(min(end-t.offset, inputBytes))
		if err != nil {
			return err
		}
		use(b)
		t.offset += len(b)
		_, _ = t.in.Discard(len(b)) // they are in the buffer
		if err := t.spill(); err != nil {
			return err
		}
	}
	return nil
}

// spill writes the output if there is enough of it.
func (t *transcoder) spill() error {
	if len(t.out) < outputBytes {
		return nil
	}
	_, err := t.w.Write(t.out)
	t.out = t.out[:0]
	return err
}

func appendVarint(out []byte, field protoreflect.FieldDescriptor, n uint64) ([]byte, error) {
	switch field.Kind() {
	case protoreflect.BoolKind:
		return strconv.AppendBool(out, n != 0), nil
	case protoreflect.Uint32Kind:
		return strconv.AppendUint(out, uint64(uint32(n)), 10), nil
	case protoreflect.Int64Kind:
		return append(strconv.AppendInt(append(out, '"'), int64(n), 10), '"'), nil
	case protoreflect.Uint64Kind:
		return append(strconv.AppendUint(append(out, '"'), n, 10), '"'), nil
	case protoreflect.EnumKind:
		if value := field.Enum().Values().ByNumber(protoreflect.EnumNumber(n)); value != nil {
			return strconv.AppendQuote(out, string(value.Name())), nil
		}
		return strconv.AppendInt(out, int64(int32(n)), 10), nil
	}
	return out, unsupported(field)
}

func unsupported(field protoreflect.FieldDescriptor) error {
	return fmt.Errorf("field %s has an unsupported type or encoding", field.FullName())
}

// object writes the names and the punctuation of one JSON object.
type object struct {
	last protoreflect.FieldDescriptor // nil before the first field
	seen uint64                       // a bit for the index of each field so far
}

// appendName appends what comes before the next value of field.
func (o *object) appendName(out []byte, field protoreflect.FieldDescriptor) ([]byte, error) {
	if field == o.last && field.IsList() {
		return append(out, ','), nil
	}
	bit := uint64(1) << field.Index()
	if o.seen&bit != 0 {
		return out, unsupported(field)
	}
	if o.last != nil {
		out = append(o.endField(out), ',')
	}
	o.last, o.seen = field, o.seen|bit
	out = append(append(append(out, '"'), field.Name()...), `":`...)
	if field.IsList() {
		out = append(out, '[')
	}
	return out, nil
}

func (o *object) endField(out []byte) []byte {
	if o.last != nil && o.last.IsList() {
		return append(out, ']')
	}
	return out
}
