//go:build integration

package node

import (
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestAllocations guards the command path of an active, from socket to socket, with the log and
// state on disk. It counts allocations because timings cannot be asserted. It must not run in
// parallel with other tests, whose allocations would count.
func TestAllocations(t *testing.T) {
	realClocks(t)
	const clients, warm, counted, most = 16, 500, 2000, 3
	dir := t.TempDir()
	c := newCluster(t, 0, func(_ string, o *Options) { o.FS, o.Dir = vfs.Default, filepath.Join(dir, "data") }, "a")
	c.start()
	c.promote("a")
	dial := c.nodes["a"].serve(t)
	conns := make([]net.Conn, clients)
	for i := range conns {
		conns[i] = dial()
	}
	for _, k := range []struct{ name, request, reply string }{
		{"SET", "*3\r\n$3\r\nSET\r\n$5\r\nkey%02d\r\n$10\r\n0123456789\r\n", "+OK\r\n"},
		{"GET", "*2\r\n$3\r\nGET\r\n$5\r\nkey%02d\r\n", "$10\r\n0123456789\r\n"},
	} {
		// ask makes each client repeat its command the given number of times.
		ask := func(times int) error {
			var wg sync.WaitGroup
			errs := make([]error, clients)
			for i, conn := range conns {
				wg.Go(func() {
					request, reply := fmt.Appendf(nil, k.request, i), make([]byte, len(k.reply))
					for range times {
						_, err := conn.Write(request)
						if err == nil {
							_, err = io.ReadFull(conn, reply)
						}
						if err == nil && string(reply) != k.reply {
							err = fmt.Errorf("%q was answered %q", request, reply)
						}
						if err != nil {
							errs[i] = err
							return
						}
					}
				})
			}
			wg.Wait()
			return errors.Join(errs...)
		}
		if err := ask(warm); err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if err := ask(counted); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		each := float64(after.Mallocs-before.Mallocs) / (clients * counted)
		t.Logf("%s: %.2f allocations of %.0f bytes in all", k.name, each, float64(after.TotalAlloc-before.TotalAlloc)/(clients*counted))
		if each > most {
			t.Errorf("%s: %.2f allocations each, want at most %d", k.name, each, most)
		}
	}
}
