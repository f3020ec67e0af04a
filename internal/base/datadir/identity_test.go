package datadir

import (
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/seed"
)

// The identity file survives corruption of one copy, and another node's directory is rejected (D11,
// H3).
func TestIdentity(t *testing.T) {
	fs := vfs.NewMem()
	if err := fs.MkdirAll("d", 0o700); err != nil {
		t.Fatal(err)
	}
	id, fresh, err := OpenIdentity(fs, "d", "shop", "a", time.Unix(1, 0))
	if err != nil || !fresh {
		t.Fatalf("fresh %t, %v", fresh, err)
	}
	if err := WriteIdentity(fs, "d", id); err != nil {
		t.Fatal(err)
	}
	raw, err := encodeIdentity(id)
	if err != nil {
		t.Fatal(err)
	}
	for at := range raw {
		bad := append([]byte(nil), raw...)
		bad[at] ^= 0x10
		if got, err := decodeIdentity(bad); err != nil || got != id {
			t.Fatalf("byte %d damaged: %+v, %v", at, got, err)
		}
	}
	if _, _, err := OpenIdentity(fs, "d", "shop", "b", time.Unix(2, 0)); err == nil || !strings.Contains(err.Error(), `node "a" of cluster "shop"`) {
		t.Fatalf("directory of another node: %v", err)
	}
	again, fresh, err := OpenIdentity(fs, "d", "shop", "a", time.Unix(3, 0))
	if err != nil || fresh || again != id {
		t.Fatalf("opened again: %+v, fresh %t, %v", again, fresh, err)
	}
}

// FuzzIdentity checks that any input is either rejected or decoded to a valid identity.
func FuzzIdentity(f *testing.F) {
	raw, err := encodeIdentity(Identity{Format: 1, Cluster: "c", Node: "n", Incarnation: strings.Repeat("0f", 16)})
	if err != nil {
		f.Fatal(err)
	}
	seed.Add(f, raw)
	f.Fuzz(func(t *testing.T, b []byte) {
		if id, err := decodeIdentity(b); err == nil {
			id.IncarnationBytes() // panics if it was not validated
		}
	})
}
