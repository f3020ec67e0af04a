package cache

import "testing"

func TestFullBucketForgetsLeastRecentlyUsed(t *testing.T) {
	r := NewRecency(recencyBucketBytes)
	for _, hash := range []uint64{1, 2, 3, 4, 5, 6, 7, 8, 1, 9} {
		r.touch(hash)
		r.Tick()
	}
	for hash, want := range map[uint64]uint64{1: 9, 2: 0, 3: 3, 9: 10, 10: 0} {
		if got := r.LastUse(hash); got != want {
			t.Errorf("key %d was last used at %d, want %d", hash, got, want)
		}
	}
}
