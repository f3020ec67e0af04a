package keychange

import (
	"bytes"
	"testing"
	"time"

	"repld/internal/kv/layout"
	"repld/wal"
)

// R37: a record of 0.9.0 is in doubt if it shows that a string may have replaced a value, and a
// plain SET is not.
func TestUnnotedReplacementIsInDoubt(t *testing.T) {
	row := func(key string) []byte { return layout.AppendKeyRow(nil, 0, []byte(key)) }
	for name, c := range map[string]struct {
		deletes string
		notes   [][]byte
		want    layout.Loss
	}{
		"SET":              {},
		"DEL of another":   {deletes: "from"},
		"DEL and SET":      {deletes: "k", want: layout.LostUnknown},
		"RENAME":           {"from", [][]byte{[]byte("m\x00from")}, layout.LostUnknown},
		"RENAME with note": {deletes: "from", notes: [][]byte{[]byte("m\x00from"), {layout.NoteLoss}}},
	} {
		var p layout.Payload
		var e layout.Encoder
		if c.deletes != "" {
			p.DeleteRow(row(c.deletes))
		}
		p.SetMeta(layout.TypeString, row("k"), []byte("v"), 0)
		r := wal.Record{Kind: wal.KindEffects, Payload: bytes.Join(e.EncodeV1(&p, 0, false), nil)}
		if c.notes != nil {
			noRows := func(b []byte) ([]byte, int) { return b, 0 }
			r = wal.Record{Kind: wal.KindEffects2, Payload: bytes.Join(e.EncodeV2(&p, c.notes, noRows), nil)}
		}
		changes, err := DecodeWithOrigin(r, time.Time{})
		if err != nil {
			t.Fatal(name, err)
		}
		for _, k := range changes.Keys {
			if k.Key == "k" && k.Loss != c.want {
				t.Errorf("%s: the loss is %d, want %d", name, k.Loss, c.want)
			}
		}
	}
}
