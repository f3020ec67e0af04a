package history

import (
	"testing"

	"repld/internal/kv/layout"
)

func TestInternalRowsDoNotLookLikeKeys(t *testing.T) {
	for want, e := range map[string]layout.Effect{
		`del "k"`:                      {Op: layout.OpDelete, Row: layout.RowKey, Key: []byte("k")},
		"del an internal row (expiry)": {Op: layout.OpDelete, Row: layout.RowExpiry, Key: []byte("k")},
		"update the key count":         {Op: layout.OpSet, Row: layout.RowSystem},
	} {
		if got := effectText(e); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
