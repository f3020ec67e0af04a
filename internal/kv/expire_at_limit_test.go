package kv

import (
	"testing"
	"time"
)

// EXPIRE adds no data, even to a long string that state version 2 stored in its meta row.
func TestExpireOfOldStringAtSizeLimit(t *testing.T) {
	f, key, value := sizeFixture{newOldFixture(t, "long-string")}, []byte("k"), make([]byte, maxInlineBytes+1)
	f.update((*Txn).RaiseFormat)
	f.setLimit(SizeLimit{Bytes: 100})
	f.update(func(x *Txn) error {
		_, err := x.SetExpire(key, ms(time.Hour))
		if f.must(x.CountBytes()); x.ExceedsSizeLimit() {
			t.Error("the record is refused")
		}
		return err
	})
	f.apply()
	f.checkValue("k", value, ms(time.Hour))
}
