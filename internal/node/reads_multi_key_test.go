//go:build integration

package node

import (
	"bufio"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
)

// A multi-key read sees one consistent snapshot despite concurrent commits, and later reads see
// nothing older (R14).
func TestMultiKeyReadIsAtomic(t *testing.T) {
	realClocks(t)
	c := newCluster(t, 0, nil, "a")
	c.start()
	c.promote("a")
	dial := c.nodes["a"].serve(t)
	const writes = 3000
	var reads atomic.Int64
	over := make(chan error, 1)
	go func(conn net.Conn) {
		in := bufio.NewReader(conn)
		for n := 1; n <= writes || reads.Load() < 100; n++ {
			fmt.Fprintf(conn, "MSET first %d middle %d last %d\r\n", n, n, n)
			if text, err := in.ReadString('\n'); err != nil || text != "+OK\r\n" {
				over <- fmt.Errorf("write %d: %q, %v", n, text, err)
				return
			}
		}
		over <- nil
	}(dial())
	conn := dial()
	in := bufio.NewReader(conn)
	for newest := 0; ; reads.Add(1) {
		fmt.Fprint(conn, "MGET first middle last\r\n")
		var count, size int
		got := [3]int{}
		if _, err := fmt.Fscanf(in, "*%d\r\n", &count); err != nil || count != len(got) {
			t.Fatal(count, err)
		}
		for i := range got {
			if _, err := fmt.Fscanf(in, "$%d\r\n", &size); err != nil {
				t.Fatal(err)
			}
			if size > 0 {
				if _, err := fmt.Fscanf(in, "%d\r\n", &got[i]); err != nil {
					t.Fatal(err)
				}
			}
		}
		if got[0] != got[1] || got[1] != got[2] || got[0] < newest {
			t.Fatalf("%v after %d", got, newest)
		}
		newest = got[0]
		select {
		case err := <-over:
			if err != nil {
				t.Fatal(err)
			}
			return
		default:
		}
	}
}
