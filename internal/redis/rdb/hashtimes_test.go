package rdb

import (
	"encoding/binary"
	"reflect"
	"testing"
)

// TestHashTimesPack reads a small hash as Redis 7.4 writes it.
func TestHashTimesPack(t *testing.T) {
	w := listpack{b: make([]byte, 6)}
	for _, s := range []string{"f", "v", "2524600800000", "g", "w", "0"} {
		w.text([]byte(s))
	}
	pack := append(w.b, 0xff)
	binary.LittleEndian.PutUint32(pack, uint32(len(pack)))
	binary.LittleEndian.PutUint16(pack[4:], uint16(w.n))
	b := appendText(binary.LittleEndian.AppendUint64([]byte{typeHashTimesPack}, 2524600800000), pack)
	b = binary.LittleEndian.AppendUint16(b, versionTimes)
	got, err := Decode(binary.LittleEndian.AppendUint64(b, sum(b)))
	want := &Object{Type: Hash, Items: [][]byte{[]byte("f"), []byte("v"), []byte("g"), []byte("w")}, Times: []int64{2524600800000, 0}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
}
