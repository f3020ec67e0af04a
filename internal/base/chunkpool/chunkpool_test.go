package chunkpool

import "testing"

func TestGetReturnsOnlyWholeChunks(t *testing.T) {
	for n, want := range map[int]int{0: 512, 513: 1024, 4096: 4096, MaxSize: MaxSize, MaxSize + 1: MaxSize + 1} {
		short := make([]byte, want-1)
		Put(nil)
		Put(short)
		for range 2 {
			b := Get(n)
			if len(b) != 0 || cap(b) != want || &b[:1][0] == &short[0] {
				t.Errorf("Get(%d) has length %d and capacity %d, want a whole chunk of %d", n, len(b), cap(b), want)
			}
			Put(append(b, 1))
		}
	}
}

// Buffers of different capacities in one pool would overlap the memory behind the smaller ones.
func TestEachPoolHasOneCapacityCloseToTheNeed(t *testing.T) {
	sizes := map[int]int{}
	for n := range MaxSize + 1 {
		index, size := class(n)
		if size < n || index >= len(pools) || (n > 1<<coarseShift && size-n >= n/8) {
			t.Fatalf("%d bytes get %d from pool %d", n, size, index)
		}
		if n == size { // the last one that gets this capacity
			if other, found := sizes[index]; found {
				t.Fatalf("pool %d has the capacities %d and %d", index, other, size)
			}
			sizes[index] = size
		}
		if own, _ := class(size); own != index {
			t.Fatalf("a buffer from pool %d returns to pool %d", index, own)
		}
	}
}

func TestLargeBufferIsReused(t *testing.T) {
	// The average is rounded down, which covers the buffers that the race detector drops.
	if n := testing.AllocsPerRun(100, func() { Put(Get(1<<20 + 12)) }); n > 0 {
		t.Errorf("%v allocations for each use", n)
	}
}
