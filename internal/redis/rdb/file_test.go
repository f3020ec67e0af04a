package rdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"

	"repld/internal/collection"
	"repld/test/support/seed"
)

// buildFile returns an RDB file of the given version with a correct checksum.
func buildFile(version string, body ...any) []byte {
	b := []byte(version)
	for _, part := range body {
		switch part := part.(type) {
		case int:
			b = append(b, byte(part))
		case string:
			b = appendText(b, []byte(part))
		case []byte:
			b = append(b, part...)
		}
	}
	b = append(b, opEnd)
	return binary.LittleEndian.AppendUint64(b, crcSum(b))
}

func u64(v uint64) []byte { return binary.LittleEndian.AppendUint64(nil, v) }

// moduleValue is a serialized module value.
var moduleValue = append(appendLength(nil, 0x45e25238df912c03), 1, 7, 2, 9, 3, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0, 5, 2, 'a', 'b', 0)

// syntheticFiles use features that a typical local redis-server does not write.
var syntheticFiles = map[string]struct {
	file []byte
	want string
}{
	"valkey 9: a hash of which fields expire": {
		buildFile("VALKEY080", opAux, "valkey-ver", "9.0.0", opDatabase, 2, opResizeDB, 1, 0, typeHashValkey, "h", 2, "f", "v", u64(1<<64-1), "g", "w", u64(5000)), `2 "h" hash [f v g w] [0 5000]`},
	"redis 8.6: a stream with producers": {
		buildFile("REDIS0013", opSlotInfo, 1, 2, 3, typeStream4, "x", 0, 0, 7, 0, 0, 0, 0, 0, 9, 0, 50, 60, 1, "p", 1, "n", 5, 1, 1, 0), `0 "x" stream [] [] last 7-0`},
	"a module": {
		buildFile("REDIS0011", opModule, moduleValue, opExpireMs, u64(17), typeModule, "m", moduleValue, typeString, "s", "v"), `0 "m" value of the module ReJSON-RL at 17|0 "s" string v`},
	"times in seconds, use": {
		buildFile("REDIS0009", opExpire, []byte{9, 0, 0, 0}, opIdle, 4, opFrequency, 200, typeString, "s", []byte{0xc1, 0xff, 0xff}), `0 "s" string -1 at 9000`},
	"without a checksum": {
		append(bytes.TrimSuffix(buildFile("REDIS0009", typeString, "s", "v"), u64(crcSum(append([]byte("REDIS0009"), 0, 1, 's', 1, 'v', opEnd)))), make([]byte, 8)...), `0 "s" string v`},
}

func describePart(p *Part) string {
	if p.Library != nil {
		return "library " + string(p.Library)
	}
	said := fmt.Sprintf("%d %q ", p.DB, p.Key)
	switch {
	case p.Object == nil:
		said += p.Unknown
	case p.Type == String:
		said += "string " + string(p.Text)
	default:
		said += fmt.Sprintf("%v %s %v", p.Type, p.Items, p.FieldExpiries)
	}
	if p.Object != nil && p.Stream != nil {
		said += " last " + p.Stream.Last.String()
	}
	if p.ExpireAt != 0 {
		said += fmt.Sprintf(" at %d", p.ExpireAt)
	}
	return said
}

func TestFilesFromOtherServers(t *testing.T) {
	for name, c := range syntheticFiles {
		f, err := Open(bytes.NewReader(c.file))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		var got []string
		if err = f.Each(func(p *Part) error { got = append(got, describePart(p)); return nil }); err != nil || strings.Join(got, "|") != c.want {
			t.Errorf("%s: %v\n got  %s\n want %s", name, err, strings.Join(got, "|"), c.want)
		}
	}
}

// buildLargeFile returns a file whose collections are large enough to be read in several parts.
func buildLargeFile(n int) (b []byte, want []*Object) {
	var buf bytes.Buffer
	f := NewWriter(&buf, true)
	f.WriteLibrary([]byte("#!lua name=x"))
	f.BeginDatabase(0, 6)
	text := func(i int) []byte { return fmt.Appendf(nil, "element %d", i) }
	list, set, zset, hash, timed := &Object{Type: List}, &Object{Type: Set}, &Object{Type: ZSet}, &Object{Type: Hash}, &Object{Type: Hash}
	stream := &Stream{Groups: []Group{{Name: []byte("g"), Read: -1}}}
	for i := range n {
		list.Items, set.Items, zset.Items, zset.Scores = append(list.Items, text(i)), append(set.Items, text(i)), append(zset.Items, text(i)), append(zset.Scores, float64(i))
		hash.Items, timed.Items, timed.FieldExpiries = append(hash.Items, text(i), text(i)), append(timed.Items, text(i), text(i)), append(timed.FieldExpiries, int64(i%3*1000))
		stream.Entries = append(stream.Entries, Entry{collection.StreamID{Ms: uint64(i + 1)}, [][]byte{text(i), bytes.Repeat(text(i), 20)}})
	}
	stream.First, stream.Last, stream.Added = stream.Entries[0].ID, stream.Entries[n-1].ID, uint64(n)
	for _, o := range []*Object{list, set, hash} {
		f.BeginCollection(o.Type, []byte(o.Type.String()), 0, n)
		for _, item := range o.Items {
			f.WriteElement(item)
		}
	}
	f.BeginCollection(ZSet, []byte("zset"), 9, n)
	for i, item := range zset.Items {
		f.WriteZSetMember(item, zset.Scores[i])
	}
	f.BeginHashWithTTL([]byte("timed"), 0, n, 1000)
	for i := range n {
		f.WriteFieldWithTTL(timed.Items[2*i], timed.Items[2*i+1], timed.FieldExpiries[i], 1000)
	}
	f.BeginStream([]byte("stream"), 0, n)
	for rest := stream.Entries; len(rest) > 0; rest = rest[min(len(rest), EntriesPerNode):] {
		f.WriteStreamEntries(rest[:min(len(rest), EntriesPerNode)])
	}
	f.EndStream(stream, n)
	if _, err := f.End(); err != nil {
		panic(err)
	}
	return buf.Bytes(), []*Object{list, set, hash, zset, timed, {Type: StreamType, Stream: stream}}
}

// TestFileInParts checks that a large value is delivered in small parts that add up to the
// original.
func TestFileInParts(t *testing.T) {
	b, want := buildLargeFile(9000)
	f, err := Open(io.MultiReader(bytes.NewReader(b), strings.NewReader("what follows")))
	if err != nil {
		t.Fatal(err)
	}
	var got []*Object
	parts := 0
	if err := f.Each(func(p *Part) error {
		if p.Library != nil {
			return nil
		}
		parts++
		if len(p.Items) > 2*partItems+2 || p.Stream != nil && len(p.Stream.Entries) > 2000 {
			t.Errorf("%s: %d elements at once", p.Key, len(p.Items))
		}
		if p.First {
			got = append(got, &Object{Type: p.Type})
		}
		o := got[len(got)-1]
		o.Items, o.Scores, o.FieldExpiries = append(o.Items, p.Items...), append(o.Scores, p.Scores...), append(o.FieldExpiries, p.FieldExpiries...)
		if p.Stream != nil {
			s := *p.Stream
			if o.Stream != nil {
				s.Entries = append(o.Stream.Entries, s.Entries...)
			}
			o.Stream = &s
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if parts < 40 || len(got) != len(want) {
		t.Fatalf("%d values in %d parts", len(got), parts)
	}
	for i := range want {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Errorf("%v differs", want[i].Type)
		}
	}
	if rest, err := io.ReadAll(f.Rest()); string(rest) != "what follows" || err != nil {
		t.Errorf("behind the file: %q, %v", rest, err)
	}
}

// TestFileDamaged checks that a truncated file or a changed byte is always detected.
func TestFileDamaged(t *testing.T) {
	whole, _ := buildLargeFile(3)
	read := func(b []byte) error {
		f, err := Open(bytes.NewReader(b))
		if err == nil {
			err = f.Each(func(*Part) error { return nil })
		}
		return err
	}
	if err := read(whole); err != nil {
		t.Fatal(err)
	}
	for i := range whole {
		if read(whole[:i]) == nil {
			t.Fatalf("cut at %d of %d: taken", i, len(whole))
		}
		other := bytes.Clone(whole)
		other[i] ^= 0x11
		if read(other) == nil && i > 8 { // a changed version can disable the checksum
			t.Fatalf("byte %d of %d changed: taken", i, len(whole))
		}
	}
	left := errors.New("enough")
	f, err := Open(bytes.NewReader(whole))
	if err == nil {
		err = f.Each(func(*Part) error { return left })
	}
	if !errors.Is(err, left) {
		t.Errorf("%v, want that of who reads", err)
	}
}

// A length near 2^64 overflows when it is added to a position.
func TestFileWithALengthBeyondItsEnd(t *testing.T) {
	for _, length := range []uint64{100, 1 << 32, 1<<63 - 1, 1 << 63, 1<<64 - 9, 1<<64 - 1} {
		f, err := Open(bytes.NewReader(buildFile("REDIS0009", typeString, "s", 0x81, binary.BigEndian.AppendUint64(nil, length), "v")))
		if err == nil {
			err = f.Each(func(*Part) error { return nil })
		}
		if !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("length %d: %v, want that the file ends too soon", length, err)
		}
	}
}

// FuzzFile checks that any input is either read to its end or rejected, and that a length field
// alone cannot cause a large allocation.
func FuzzFile(f *testing.F) {
	for _, c := range syntheticFiles {
		seed.Add(f, c.file)
	}
	b, _ := buildLargeFile(5)
	seed.Add(f, b)
	for _, o := range objects {
		b := Encode(o)
		seed.Add(f, buildFile("REDIS0012", int(b[0]), "key", b[1:len(b)-footerLen]))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := Open(bytes.NewReader(b))
		if err != nil {
			return
		}
		began := false
		_ = r.Each(func(p *Part) error {
			if p.Library == nil && p.First == began {
				t.Fatal("a key begins in another one, or never")
			}
			began = p.Library == nil && !p.Last
			return nil
		})
	})
}
