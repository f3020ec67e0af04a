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
