package rdb

import (
	"bytes"
	"runtime"
	"testing"
)

// R29: an import needs little more memory for a long string than the string itself.
func TestLongStringIsReadWithFewCopies(t *testing.T) {
	text := bytes.Repeat([]byte("abcde"), 4<<20)
	file := appendText(appendText([]byte("REDIS0009\x00"), []byte("key")), text)
	f, err := Open(bytes.NewReader(append(file, 0xff, 0, 0, 0, 0, 0, 0, 0, 0)))
	if err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	var got []byte
	runtime.ReadMemStats(&before)
	err = f.EachOfDataset(func(p *Part) error {
		got = p.Text
		return nil
	})
	runtime.ReadMemStats(&after)
	if err != nil || !bytes.Equal(got, text) {
		t.Fatalf("read %d bytes: %v", len(got), err)
	}
	if n := int(after.TotalAlloc - before.TotalAlloc); n > 2*len(text) {
		t.Errorf("allocated %d bytes for a string of %d", n, len(text))
	}
}
