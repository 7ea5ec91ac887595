// Package encodings writes protobuf messages in valid ways that etcd's own encoder never uses.
package encodings

import (
	"math/rand/v2"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// quirk is one way to depart from the canonical encoding.
type quirk int

const (
	explicitDefaults quirk = iota
	repeatedFields         // a scalar twice, with the right value last
	splitMessages          // a message in two parts, which the decoder merges
	oneofsSetTwice         // another member of the oneof first
	reorderedFields
	unknownFields
	longVarints
	wideValues // booleans other than 1, and enums with bits above the 32nd
	quirks
)

// Unusual returns a random encoding of m that the protobuf specification decodes to m. The
// decoders of all etcd releases do too, apart from keeping unknown fields.
//
// Half of the encodings have one kind of quirk only, so that a check for it cannot hide behind
// the check for another. Some have none by chance.
func Unusual(r *rand.Rand, m proto.Message) []byte {
	e := encoder{r: r}
	e.on[r.IntN(len(e.on))] = true
	if r.IntN(2) == 0 {
		for q := range e.on {
			e.on[q] = r.IntN(2) == 0
		}
	}
	return slices.Concat(e.fields(m.ProtoReflect())...)
}

// Each returns one encoding of m for each kind of quirk, with that quirk wherever it can occur.
func Each(r *rand.Rand, m proto.Message) (all [][]byte) {
	for q := range quirks {
		e := encoder{r: r, always: true}
		e.on[q] = true
		all = append(all, slices.Concat(e.fields(m.ProtoReflect())...))
	}
	return all
}

type encoder struct {
	r      *rand.Rand
	on     [quirks]bool
	always bool
}

func (e *encoder) uses(q quirk) bool { return e.on[q] && (e.always || e.r.IntN(2) == 0) }

// fields returns one piece for each field of m. The pieces may be decoded in any order.
func (e *encoder) fields(m protoreflect.Message) (pieces [][]byte) {
	for _, f := range encodingOrder(m.Descriptor()) {
		switch {
		case m.Has(f):
			pieces = append(pieces, e.field(f, m.Get(f)))
		case !f.HasPresence() && !f.IsList() && e.uses(explicitDefaults):
			pieces = append(pieces, e.field(f, f.Default()))
		}
	}
	if e.uses(reorderedFields) {
		e.r.Shuffle(len(pieces), func(i, j int) { pieces[i], pieces[j] = pieces[j], pieces[i] })
	}
	if e.uses(unknownFields) {
		pieces = slices.Insert(pieces, e.r.IntN(len(pieces)+1), e.unknown())
	}
	return pieces
}

// encodingOrder returns the fields as Go's protobuf writes them: by number, with a oneof last.
func encodingOrder(d protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	var regular, oneof []protoreflect.FieldDescriptor
	for i := range d.Fields().Len() {
		if f := d.Fields().Get(i); f.ContainingOneof() == nil {
			regular = append(regular, f)
		} else {
			oneof = append(oneof, f)
		}
	}
	slices.SortFunc(regular, func(a, b protoreflect.FieldDescriptor) int { return int(a.Number() - b.Number()) })
	return append(regular, oneof...)
}

// field encodes all occurrences of one field.
func (e *encoder) field(f protoreflect.FieldDescriptor, v protoreflect.Value) (b []byte) {
	if f.IsList() {
		for i := range v.List().Len() {
			b = append(b, e.value(f, v.List().Get(i))...)
		}
		return b
	}
	oneof := f.ContainingOneof()
	if oneof != nil && e.uses(oneofsSetTwice) {
		b = e.overridden(oneof.Fields().Get(e.r.IntN(oneof.Fields().Len())))
	}
	switch {
	case f.Message() == nil && e.uses(repeatedFields):
		b = append(b, e.overridden(f)...)
	case f.Message() != nil && oneof == nil && e.uses(splitMessages): // etcd up to 3.6 does not merge a oneof
		pieces := e.fields(v.Message())
		cut := e.r.IntN(len(pieces) + 1)
		return slices.Concat(e.delimited(f.Number(), pieces[:cut]...), e.delimited(f.Number(), pieces[cut:]...))
	}
	return append(b, e.value(f, v)...)
}

// overridden encodes an occurrence of a field that a later one makes irrelevant.
func (e *encoder) overridden(f protoreflect.FieldDescriptor) []byte {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return e.delimited(f.Number())
	case protoreflect.BytesKind, protoreflect.StringKind:
		return e.delimited(f.Number(), []byte("zz"))
	}
	return e.number(f.Number(), 1)
}

func (e *encoder) value(f protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	var n uint64
	switch f.Kind() {
	case protoreflect.MessageKind:
		return e.delimited(f.Number(), e.fields(v.Message())...)
	case protoreflect.BytesKind:
		return e.delimited(f.Number(), v.Bytes())
	case protoreflect.StringKind:
		return e.delimited(f.Number(), []byte(v.String()))
	case protoreflect.BoolKind:
		if n = protowire.EncodeBool(v.Bool()); e.uses(wideValues) {
			n <<= 1 + e.r.IntN(40)
		}
	case protoreflect.EnumKind:
		if n = uint64(v.Enum()); e.uses(wideValues) {
			n ^= 1 << (32 + e.r.IntN(32))
		}
	case protoreflect.Uint32Kind, protoreflect.Uint64Kind:
		n = v.Uint()
	default:
		n = uint64(v.Int())
	}
	return e.number(f.Number(), n)
}

// unknown encodes a field that no message of etcd has.
func (e *encoder) unknown() []byte {
	field := protowire.Number(70 + e.r.IntN(20))
	switch e.r.IntN(4) {
	case 0:
		return e.number(field, e.r.Uint64())
	case 1:
		return protowire.AppendFixed32(protowire.AppendTag(nil, field, protowire.Fixed32Type), e.r.Uint32())
	case 2:
		return protowire.AppendFixed64(protowire.AppendTag(nil, field, protowire.Fixed64Type), e.r.Uint64())
	}
	return e.delimited(field, []byte("\xffunknown"))
}

func (e *encoder) number(field protowire.Number, n uint64) []byte {
	return append(e.varint(protowire.EncodeTag(field, protowire.VarintType)), e.varint(n)...)
}

func (e *encoder) delimited(field protowire.Number, pieces ...[]byte) []byte {
	payload := slices.Concat(pieces...)
	return slices.Concat(e.varint(protowire.EncodeTag(field, protowire.BytesType)), e.varint(uint64(len(payload))), payload)
}

func (e *encoder) varint(n uint64) []byte {
	const maxBytes = 10
	b := protowire.AppendVarint(nil, n)
	for len(b) < maxBytes && e.uses(longVarints) && e.r.IntN(2) == 0 {
		b[len(b)-1] |= 0x80
		b = append(b, 0)
	}
	return b
}
