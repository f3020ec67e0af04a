package kv

import (
	"bytes"
	"testing"
	"time"
)

// R22: only the first change of an existing TTL logs a large string.
func TestRenewalDoesNotLogLargeString(t *testing.T) {
	key := []byte("k")
	for _, size := range []int{maxEditedInlineBytes + 1, maxInlineBytes} {
		f := newUploadFixture(t)
		value := bytes.Repeat([]byte("abcdefg"), size)[:size]
		expire := func(at int64) (cost Cost) {
			f.record(func(x *Txn) (err error) {
				cost = x.Measure(func() { _, err = x.SetExpire(key, at) })
				return err
			})
			f.apply()
			f.checkValue("k", value, at)
			return cost
		}
		f.record((*Txn).RaiseFormat)
		f.record(func(x *Txn) error { return x.Set(key, value, 0) })
		if cost := expire(ms(time.Hour)); cost.Rows > 4 {
			t.Errorf("%d bytes: the first TTL splits the string: %+v", size, cost)
		}
		expire(ms(2 * time.Hour))
		for _, at := range []int64{ms(3 * time.Hour), 0, ms(time.Hour)} {
			if cost := expire(at); cost.Bytes > 200 {
				t.Errorf("%d bytes: the expiry %d costs %+v", size, at, cost)
			}
		}
	}
}
