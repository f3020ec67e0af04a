package collection

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"repld/internal/kv"
)

// R27: the removal of fields with one expiry time resumes at the last field. A field before the
// cursor is removed in the end.
func TestFieldCursor(t *testing.T) {
	const fields, limit = 300, 50
	s := newState(t, 1)
	s.write(func(x *kv.Txn) error {
		var h Hash
		err := h.Open(x, key, kv.Entry{}, false)
		for i := 0; i < fields && err == nil; i++ {
			_, err = h.SetWithExpiry(fmt.Appendf(nil, "%03d", i), []byte("v"), t0.UnixMilli()+1)
		}
		if err != nil {
			return err
		}
		return h.Save()
	})
	s.now = t0.Add(time.Second)
	var cursor FieldCursor
	remove := func(want int, last string) {
		t.Helper()
		s.write(func(x *kv.Txn) error {
			n, err := RemoveExpiredFields(x, kv.ExpiringHash{Key: key}, &cursor, limit)
			if n != want || !bytes.Equal(cursor.field, []byte(last)) {
				t.Fatalf("%d fields removed up to %s, want %d up to %s", n, cursor.field, want, last)
			}
			return err
		})
	}
	remove(limit, "049")
	cursor.field = []byte("199") // as after records that were not written
	remove(limit, "249")
	remove(limit, "299")
	remove(limit, "099")
	remove(limit, "149")
	remove(limit, "199")
	remove(0, "199")
	s.finish()
}
