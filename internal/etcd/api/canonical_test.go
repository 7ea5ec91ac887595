package api

import (
	"bytes"
	"math/rand/v2"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"theseus/test/harness/encodings"
)

// checkEntries sends a random request of every kind that an entry can hold through the steps of
// a proposal, in an unusual encoding. The entry must be the one that protobuf writes for it.
func checkEntries(t *testing.T, r *rand.Rand) (unusual int) {
	t.Helper()
	fields := (&pb.InternalRaftRequest{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.Message() == nil || f.Number() == FieldHeader {
			continue
		}
		entry := &pb.InternalRaftRequest{Header: &pb.RequestHeader{}}
		fill(r, entry.Header.ProtoReflect(), 0)
		body := entry.ProtoReflect().Mutable(f).Message()
		fill(r, body, 6)
		want, err := proto.MarshalOptions{Deterministic: true}.Marshal(entry)
		if err != nil {
			t.Fatal(err)
		}
		sent := encodings.Unusual(r, body.Interface())
		agree(t, body.Interface(), sent)
		if !bytes.Equal(sent, Append(nil, body.Interface())) {
			unusual++
		}
		for path, got := range entriesOf(t, f, body.Type(), sent, entry.Header) {
			if !bytes.Equal(got, want) {
				t.Fatalf("%s %x, %s:\nthe entry is %x\nwant         %x", f.Name(), sent, path, got, want)
			}
		}
	}
	return unusual
}

// entriesOf returns the entry that each path makes of a client's bytes.
func entriesOf(t *testing.T, f protoreflect.FieldDescriptor, kind protoreflect.MessageType, sent []byte, h *pb.RequestHeader) map[string][]byte {
	t.Helper()
	field, decoded, withUnknown := int(f.Number()), kind.New().Interface(), kind.New().Interface()
	plain, err := UnmarshalPlain(sent, decoded)
	if err != nil {
		t.Fatalf("%s %x: %v", f.Name(), sent, err)
	}
	framed := Frame(decoded)
	if plain {
		framed = append(make(Framed, frameBytes), sent...)
	}
	if err := proto.Unmarshal(sent, withUnknown); err != nil {
		t.Fatalf("%s %x: %v", f.Name(), sent, err)
	}
	return map[string][]byte{
		"fast path":         framed.Internal(field, h),
		"blocking path":     AppendInternal(nil, field, Canonical(decoded), h),
		"in-process caller": AppendInternal(nil, field, Canonical(withUnknown), h),
	}
}

func TestEntriesAreCanonical(t *testing.T) {
	const rounds = 500
	r, unusual := source(9), 0
	for range rounds {
		unusual += checkEntries(t, r)
	}
	if unusual < 5*rounds {
		t.Errorf("only %d encodings were unusual", unusual)
	}
}

// TestPlainMeansCanonical covers the messages that are decoded without reflection more densely.
func TestPlainMeansCanonical(t *testing.T) {
	r := source(10)
	for _, kind := range decoded {
		for range 2000 {
			m := kind.ProtoReflect().New().Interface()
			fill(r, m.ProtoReflect(), 1+r.IntN(4))
			agree(t, kind, encodings.Unusual(r, m))
		}
	}
}

func FuzzEntriesAreCanonical(f *testing.F) {
	f.Add(uint64(1))
	f.Fuzz(func(t *testing.T, seed uint64) { checkEntries(t, source(seed)) })
}
