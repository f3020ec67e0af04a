package rdb

import (
	"encoding/binary"
	"reflect"
	"testing"
)

// TestHashTTLListpack reads a small hash as Redis 7.4 writes it.
func TestHashTTLListpack(t *testing.T) {
	w := listpackWriter{b: make([]byte, 6)}
	for _, s := range []string{"f", "v", "2524600800000", "g", "w", "0"} {
		w.text([]byte(s))
	}
	pack := append(w.b, 0xff)
	binary.LittleEndian.PutUint32(pack, uint32(len(pack)))
	binary.LittleEndian.PutUint16(pack[4:], uint16(w.n))
	b := appendText(binary.LittleEndian.AppendUint64([]byte{typeHashTTLListpack}, 2524600800000), pack)
	b = binary.LittleEndian.AppendUint16(b, versionHashTTL)
	got, err := Decode(binary.LittleEndian.AppendUint64(b, crcSum(b)))
	want := &Object{Type: Hash, Items: [][]byte{[]byte("f"), []byte("v"), []byte("g"), []byte("w")}, FieldExpiries: []int64{2524600800000, 0}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
}
