// Package oldrows has records in forms that this version reads, but does not write. Release 0.9.0
// wrote them, with write.go. Each file is the first frame of a log. The key is "k" for a string,
// and "key" for a collection.
//
//	inline-string    version 1: "abcdefg" 10,000 times, with a TTL of one second
//	long-string      version 1: 512 KiB + 1 zeros, in the meta row
//	uploaded-string  version 2: like inline-string, but in chunks of 64 KiB
//	zset             version 2: the members 0 to 1999, where i has the score i * 7919 % 2000
//	list             version 2: the elements 0 to 1499, at positions with gaps and fractions
//	replies          version 5: saved replies of 0, 4 and 1 MiB + 1 bytes, for requests 1 to 3
package oldrows

import (
	"embed"
	"testing"
	"time"

	"repld/wal"
)

// Written is the time of all records.
var Written = time.UnixMilli(1_800_000_000_000)

//go:embed *.frame
var files embed.FS

// Frame returns the frame of that name.
func Frame(t testing.TB, name string) *wal.Frame {
	t.Helper()
	b, err := files.ReadFile(name + ".frame")
	if err != nil {
		t.Fatal(err)
	}
	f, err := wal.DecodeFrame(b, 4<<20)
	if err != nil {
		t.Fatal(err)
	}
	return f
}
