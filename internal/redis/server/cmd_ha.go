package server

import (
	"context"
	"math"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/control"
	"repld/wal"
)

const errWaitOnStandby = "cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is configured to be writable (which is not the default) writes to replicas are just local and are not propagated."

// cmdWait implements WAIT standbys timeout. It waits until enough standbys hold this connection's
// writes durably or the timeout expires, and replies with their number.
func cmdWait(c *call) error {
	if c.groupStatus().Role != backend.RoleActive {
		return c.Fail("ERR WAIT " + errWaitOnStandby)
	}
	want, err := c.IntArg(1)
	if err != nil {
		return err
	}
	timeout, err := c.MillisArg(2)
	if err != nil {
		return err
	}
	c.W.Int(int64(c.waitAcked(int(min(max(want, 0), 1<<31-1)), timeout)))
	return nil
}

// cmdWaitAOF implements WAITAOF local standbys timeout. The local count is always 1, because a
// write is acknowledged only after it is durable here.
func cmdWaitAOF(c *call) error {
	if c.groupStatus().Role != backend.RoleActive {
		return c.Fail("ERR WAITAOF " + errWaitOnStandby)
	}
	if _, err := c.IntArgInRange(1, 0, 1); err != nil {
		return err
	}
	want, err := c.IntArgInRange(2, 0, 1<<31-1)
	if err != nil {
		return err
	}
	timeout, err := c.MillisArg(3)
	if err != nil {
		return err
	}
	n := c.waitAcked(int(want), timeout)
	c.W.Array(2)
	c.W.Int(1)
	c.W.Int(int64(n))
	return nil
}

// unknownLSN stands for the LSN of a forwarded write that got no reply. No standby is counted as
// holding it.
const unknownLSN = wal.LSN(math.MaxUint64)

// waitAcked returns the number of standbys that hold this connection's last write. It does not wait
// inside a transaction, which holds the lock that writes need. A wait without a timeout returns the
// current count after maxWait (R12), because a client disconnect is not detected meanwhile.
func (c *call) waitAcked(want int, timeout time.Duration) int {
	last, n := c.s.lastWrite, 0
	if st := c.groupStatus(); last.Epoch == 0 || last.Epoch == st.Epoch {
		n = countAcked(st, last.LSN)
	}
	if n >= want || c.InExec || last.LSN == unknownLSN {
		return n
	}
	if timeout == 0 {
		timeout = maxWait
	}
	ctx, cancel := context.WithTimeout(c.s.info.CloseCtx, min(timeout, maxWait))
	defer cancel()
	return c.s.srv.opts.Backend.WaitAcked(ctx, last.Epoch, last.LSN, want)
}

const maxWait = time.Hour

func countAcked(st *backend.Status, lsn wal.LSN) int {
	n := 0
	for _, b := range st.Standbys {
		if b.Durable >= lsn {
			n++
		}
	}
	return n
}

func cmdFailover(c *call) error { return control.Failover(c.ctx, &c.Call, c.s.srv.opts.Backend) }
