package jsonstream

import (
	"bytes"
	"encoding/json"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// fill sets most fields of m at random.
func fill(m protoreflect.Message, r *rand.Rand, depth int) {
	for i := range m.Descriptor().Fields().Len() {
		field := m.Descriptor().Fields().Get(i)
		for range min(r.IntN(4), depth) {
			if field.IsList() {
				list := m.Mutable(field).List()
				list.Append(randomLike(list.NewElement(), r, depth))
			} else {
				m.Set(field, randomLike(m.NewField(field), r, depth))
			}
		}
	}
}

func randomLike(v protoreflect.Value, r *rand.Rand, depth int) protoreflect.Value {
	switch v.Interface().(type) {
	case bool:
		return protoreflect.ValueOf(true)
	case int64:
		return protoreflect.ValueOf(int64(r.Uint64()))
	case uint64:
		return protoreflect.ValueOf(r.Uint64())
	case uint32:
		return protoreflect.ValueOf(r.Uint32())
	case protoreflect.EnumNumber:
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(r.IntN(5) - 1))
	case string:
		return protoreflect.ValueOf(strings.Repeat("\"é\n<\\\x00 ", r.IntN(3)))
	case []byte:
		return protoreflect.ValueOf(bytes.Repeat([]byte{0xfb, 0xff}, r.IntN(1<<r.IntN(15))))
	}
	fill(v.Message(), r, depth-1) // it panics for a type that transcode does not know either
	return v
}

func checkJSON(t *testing.T, text []byte, m proto.Message) {
	t.Helper()
	reference, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
	var got, want any
	if err != nil || json.Unmarshal(text, &got) != nil || json.Unmarshal(reference, &want) != nil {
		t.Fatalf("invalid JSON %.200s: %v", text, err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatal(diff)
	}
}

func TestEveryResponseEqualsProtojson(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	messages := new(pb.TxnResponse).ProtoReflect().Descriptor().ParentFile().Messages()
	for i := range 20 * messages.Len() {
		d := messages.Get(i % messages.Len())
		if !strings.HasSuffix(string(d.Name()), "Response") {
			continue
		}
		m := dynamicpb.NewMessage(d)
		fill(m, r, 5)
		wire, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		var text bytes.Buffer
		if err := transcode(&text, bytes.NewReader(wire), len(wire), d, "", ""); err != nil {
			t.Fatal(err)
		}
		checkJSON(t, text.Bytes(), m)
		part := bytes.NewReader(wire[:r.IntN(max(len(wire), 1))])
		if len(wire) > 0 && transcode(io.Discard, part, len(wire), d, "", "") == nil {
			t.Errorf("a truncated %s was accepted", d.Name())
		}
	}
}

func FuzzTranscode(f *testing.F) {
	f.Add([]byte("\x0a\x02\x18\x07\x10\x01\x1a\x07\x0a\x05\x12\x03\x0a\x01k"))
	f.Add([]byte("\x10\x00\x7a\x01x\x1a\x00\x78\x01\x1a\x00")) // a zero and unknown fields
	f.Fuzz(func(t *testing.T, wire []byte) {
		var text bytes.Buffer
		m := new(pb.TxnResponse)
		d := m.ProtoReflect().Descriptor()
		if transcode(&text, bytes.NewReader(wire), len(wire), d, "", "") == nil && !json.Valid(text.Bytes()) {
			t.Fatalf("invalid JSON: %s", &text)
		}
		if (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(wire, m) != nil {
			return
		}
		canonical, err := proto.Marshal(m)
		if text.Reset(); err != nil || transcode(&text, bytes.NewReader(canonical), len(canonical), d, "", "") != nil {
			t.Fatalf("%v was refused: %v", m, err)
		}
		checkJSON(t, text.Bytes(), m)
	})
}
