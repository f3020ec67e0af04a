package salvage

import (
	"bytes"
	"testing"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/recovery/predicate"
	"repld/test/golden/oldrows"
	"repld/wal"
)

// A raise after the fork may be from below version 4, unless it says otherwise, or the suffix
// begins with its own.
func TestMayLackNotes(t *testing.T) {
	for _, c := range []struct {
		suffix   string
		from, to int
		want     bool
	}{
		{"zset", 0, 0, false},
		{"zset", 0, layout.PositionVersion4, true},
		{"zset", 0, layout.PositionVersion6, true},
		{"zset", layout.PositionVersion4, layout.PositionVersion6, false},
		{"replies", 0, layout.PositionVersion6, false},
	} {
		var records []wal.Record
		err := oldrows.Frame(t, c.suffix).Each(func(r wal.Record) error {
			records = append(records, wal.Record{Kind: r.Kind, Payload: bytes.Clone(r.Payload)})
			return nil
		})
		raise := layout.Origin{FormerVersion: c.from, Version: c.to}
		if err != nil || mayLackNotes(records[0], raise) != c.want {
			t.Errorf("%+v: got the opposite, or %v", c, err)
		}
	}
}

// One DECR in each history gives equal values, also if the suffix has no notes.
func TestEqualValueOfUnmarkedSuffixIsDoubted(t *testing.T) {
	k := &netEffect{computed: 1, touched: true, reapplied: true, meta: true}
	k.entry.Type = kv.TypeString
	if got := (&job{unmarked: true}).doubtsEqualValue(k); got != reasonEqual {
		t.Errorf("got %q", got)
	}
}

// An older release logs the FLUSHDB of a small database as deletions that leave it empty.
func TestAssumeFlushes(t *testing.T) {
	for _, c := range []struct {
		unmarked      bool
		except        string
		flushes, keys int
	}{
		{false, "SET x", 0, 1},
		{true, "SET x", 1, 1},
		{true, "CLEAR", 1, 0},
		{true, "DEL k", 0, 1},
	} {
		except, err := predicate.Parse(c.except)
		if err != nil {
			t.Fatal(err)
		}
		changes := keychange.Record{
			Keys:   []*keychange.Key{{Name: keychange.Name{Database: 1, Key: "k"}, Deleted: true}},
			Origin: layout.Origin{Emptied: []int{1}},
		}
		(&job{unmarked: c.unmarked, except: predicate.List{except}}).assumeFlushes(&changes)
		if len(changes.Databases) != c.flushes || len(changes.Keys) != c.keys {
			t.Errorf("%+v: got %d flushes and %d keys", c, len(changes.Databases), len(changes.Keys))
		}
	}
}
