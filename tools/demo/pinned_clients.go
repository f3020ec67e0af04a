package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const pinnedCount = 4

// pinnedClients keep writing to one node regardless of failovers. They use raw connections, because
// a client library would time out on a frozen node and hide its later replies.
type pinnedClients struct {
	conns []net.Conn

	acked     atomic.Int64
	stale     atomic.Int64 // acknowledged although sent after mark
	late      atomic.Int64 // acknowledged after mark, sent before
	lastSent  [pinnedCount]atomic.Int64
	marked    [pinnedCount]atomic.Int64 // the last write that was sent before mark, 0 before mark
	refused   atomic.Int64
	unknown   atomic.Int64
	ackedSeqs [pinnedCount][]int // each is owned by its goroutine until stop returns

	once sync.Once
	wg   sync.WaitGroup
}

// startPinnedClients connects to n and writes on each connection, one write at a time, until the
// connection ends.
func startPinnedClients(ctx context.Context, n *node) (*pinnedClients, error) {
	l := &pinnedClients{}
	dialer := net.Dialer{Timeout: 2 * time.Second}
	for i := range pinnedCount {
		c, err := dialer.DialContext(ctx, "unix", n.Socket)
		if err != nil {
			l.stop()
			return nil, fmt.Errorf("connect to %s: %w", n.Name, err)
		}
		l.conns = append(l.conns, c)
		l.wg.Go(func() { l.write(c, i) })
	}
	return l, nil
}

// write sends one write at a time until the connection ends.
func (l *pinnedClients) write(c net.Conn, id int) {
	r := bufio.NewReader(c)
	for seq := 1; ; seq++ {
		l.lastSent[id].Store(int64(seq))
		if _, err := fmt.Fprintf(c, "SET %s x\r\n", pinnedKey(id, seq)); err != nil {
			return
		}
		line, err := r.ReadString('\n')
		switch {
		case err != nil:
			l.unknown.Add(1)
			return
		case strings.HasPrefix(line, "-UNKNOWN"):
			l.unknown.Add(1)
		case strings.HasPrefix(line, "-"):
			l.refused.Add(1)
			time.Sleep(5 * time.Millisecond) // a refusal is quick: do not spin
		default:
			l.ackedSeqs[id] = append(l.ackedSeqs[id], seq)
			l.acked.Add(1)
			if mark := l.marked[id].Load(); mark != 0 && int64(seq) > mark {
				l.stale.Add(1)
			} else if mark != 0 {
				l.late.Add(1)
			}
		}
	}
}

// mark must be called while the node is frozen and each connection awaits one reply. If that write
// is later acknowledged, it was committed before the freeze and must survive. No later write may be
// acknowledged.
func (l *pinnedClients) mark() {
	for id := range l.marked {
		l.marked[id].Store(l.lastSent[id].Load())
	}
}

func pinnedKey(id, seq int) string { return fmt.Sprintf("loyal%d:%d", id, seq) }

// missing returns the keys of acknowledged writes that n does not have: those from just before the
// freeze are the ones at risk.
func (l *pinnedClients) missing(ctx context.Context, n *node) (total int, lost []string, err error) {
	c := dial(n)
	defer c.Close()
	for id, acked := range l.ackedSeqs {
		gone, err := missingKeys(ctx, c, acked, func(seq int) (string, string) { return pinnedKey(id, seq), "x" })
		if err != nil {
			return total, lost, err
		}
		total += len(acked)
		lost = append(lost, gone...)
	}
	return total, lost, nil
}

// waitForAcks waits until writes are being acknowledged.
func (l *pinnedClients) waitForAcks(ctx context.Context) error {
	return waitFor(ctx, 5*time.Second, "writes on bare connections", func(context.Context) (bool, error) {
		return l.acked.Load() >= 10*pinnedCount, nil
	})
}

func (l *pinnedClients) stop() {
	l.once.Do(func() {
		for _, c := range l.conns {
			_ = c.Close()
		}
	})
	l.wg.Wait()
}
