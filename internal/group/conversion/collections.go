package conversion

import (
	"repld/internal/kv"
)

const (
	rowsPerRecord = 1000
	lookupRows    = 20 // the cost of finding a collection and its key, in rows
)

// convertFunc continues the conversion of one key. It reads about limit rows, and fewer only if the
// key is done.
type convertFunc func(t *kv.Txn, key []byte, limit int) (rows int, err error)

// collections returns the step that converts each collection, in the order of their IDs.
func collections(convert convertFunc) Step {
	return Step{Name: "collections", Progress: collectionsProgress, Advance: convert.advance}
}

func collectionsProgress(v *kv.ReadView) (done float64, pending bool, err error) {
	r, err := v.Unconverted()
	if err != nil || r.Empty() {
		return 1, false, err
	}
	return float64(r.Next-1) / float64(r.End-1), true, nil
}

func (convert convertFunc) advance(t *kv.Txn) error {
	r, err := t.Unconverted()
	if err != nil || r.Empty() {
		return err
	}
	for left := rowsPerRecord; left > 0 && !r.Empty(); r.Next++ {
		if r.Next, err = t.FirstID(r); err != nil {
			return err
		}
		if r.Empty() {
			break
		}
		rows, err := convert.byID(t, r.Next, left)
		if err != nil {
			return err
		}
		if rows >= left {
			break
		}
		left -= rows + lookupRows
	}
	return t.SetUnconverted(r)
}

func (convert convertFunc) byID(t *kv.Txn, id kv.ID, limit int) (rows int, err error) {
	db, key, err := t.SelectOwner(id)
	if err != nil || db == kv.NoDatabase {
		return 0, err
	}
	return convert(t, key, limit)
}
