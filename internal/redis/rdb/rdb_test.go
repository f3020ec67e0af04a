package rdb

import (
	"encoding/binary"
	"reflect"
	"testing"

	"repld/internal/collection"
	"repld/test/support/seed"
)

var objects = []*Object{
	{Type: String, Text: []byte("text")},
	{Type: List, Items: [][]byte{[]byte("a"), make([]byte, 5000)}},
	{Type: Hash, Items: [][]byte{[]byte("f"), []byte("v")}},
	{Type: Hash, Items: [][]byte{[]byte("f"), []byte("v"), []byte("g"), {}}, FieldExpiries: []int64{0, 5}},
	{Type: ZSet, Items: [][]byte{[]byte("m")}, Scores: []float64{1.5}},
	{Type: StreamType, Stream: &Stream{Entries: []Entry{{collection.StreamID{Ms: 5, Seq: 1}, [][]byte{[]byte("f"), make([]byte, 70)}}}, Last: collection.StreamID{Ms: 7}, First: collection.StreamID{Ms: 5, Seq: 1}, Added: 3,
		Groups: []Group{{Name: []byte("g"), Read: -1, Pending: []collection.PendingEntry{{ID: collection.StreamID{Ms: 5, Seq: 1}, DeliveredAt: 9, Deliveries: 2}}, Consumers: []Consumer{{[]byte("ann"), 8, 8}}}}}},
}

func TestEncode(t *testing.T) {
	for _, want := range objects {
		got, err := Decode(Encode(want))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, %v; want %+v", got, err, want)
		}
	}
}

// FuzzDecode checks that any payload is either decoded within its bounds or rejected.
func FuzzDecode(f *testing.F) {
	for _, o := range objects {
		b := Encode(o)
		seed.Add(f, b[:len(b)-footerLen])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		b = binary.LittleEndian.AppendUint16(b, version)
		o, err := Decode(binary.LittleEndian.AppendUint64(b, crcSum(b)))
		if err == nil && o == nil {
			t.Fatal("neither a value nor an error")
		}
	})
}
