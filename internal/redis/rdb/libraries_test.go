package rdb

import (
	"encoding/binary"
	"errors"
	"reflect"
	"testing"

	"repld/test/support/seed"
)

func TestLibraries(t *testing.T) {
	want := [][]byte{[]byte("#!lua name=a\n"), make([]byte, 5000)}
	got, err := DecodeLibraries(EncodeLibraries(want))
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%q, %v", got, err)
	}
	if got, err := DecodeLibraries(EncodeLibraries(nil)); err != nil || len(got) != 0 {
		t.Errorf("none: %q, %v", got, err)
	}
	// A compressed payload written by Redis 7.0.
	const dumped = "\xf5\xc3\x40\x48\x40\x66\x1f#!lua name=abc\nredis.register_fu\x0bnction('f', \xe0\x00\x0d\x0ck,a) return a\xe0\x16\x00\x04 end)\x0a\x00\x21\x4c\x13\x70\x37\xaa\x9b\xdf"
	const source = "#!lua name=abc\nredis.register_function('f', function(k,a) return aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa end)"
	if got, err := DecodeLibraries([]byte(dumped)); err != nil || len(got) != 1 || string(got[0]) != source {
		t.Errorf("of Redis: %q, %v", got, err)
	}
	if _, err := DecodeLibraries([]byte(dumped[:len(dumped)-1])); !errors.Is(err, ErrChecksum) {
		t.Errorf("cut off: %v", err)
	}
	if _, err := DecodeLibraries(Encode(objects[0])); !errors.Is(err, ErrFormat) {
		t.Errorf("a string: %v", err)
	}
}

// FuzzDecodeLibraries checks that any payload is either decoded within its bounds or rejected.
func FuzzDecodeLibraries(f *testing.F) {
	b := EncodeLibraries([][]byte{[]byte("#!lua name=a\n")})
	seed.Add(f, b[:len(b)-footerLen])
	f.Fuzz(func(_ *testing.T, b []byte) {
		b = binary.LittleEndian.AppendUint16(b, version)
		// Must not panic or hang.
		_, _ = DecodeLibraries(binary.LittleEndian.AppendUint64(b, crcSum(b)))
	})
}
