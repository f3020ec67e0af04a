//go:build integration

package server

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"testing"
)

// 10,000 blocked clients use less than 5 MB more than idle connections do. The test measures 2,000
// unless WAITERS is set; each needs two file descriptors.
func TestWaitingIsCheap(t *testing.T) {
	const most = 5_000_000 / 10_000
	n, err := strconv.Atoi(cmp.Or(os.Getenv("WAITERS"), "2000"))
	if err != nil {
		t.Fatal(err)
	}
	each := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // pools are emptied in two steps
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc+m.StackInuse) / n
	}
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	workers := make([]*peer, n)
	empty := each()
	for i := range workers {
		workers[i] = dial(t, path)
		workers[i].do("PING")
	}
	idle := each()
	for i, w := range workers {
		w.send(encode("BLPOP", fmt.Sprint("queue:", i%100), "3600"))
	}
	f.awaitBlocked(n)
	cost := each() - idle
	t.Logf("%d connections, both ends: %d B each when idle, %d B more while it waits", n, idle-empty, cost)
	if cost > most {
		t.Errorf("waiting takes %d B, want %d at most", cost, most)
	}
	runtime.KeepAlive(workers)
}
