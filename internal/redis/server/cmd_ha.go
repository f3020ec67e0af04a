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

// cmdWait is WAIT standbys timeout: how many standbys hold this connection's writes durably, once there are so many or
// the time is over.
func cmdWait(c *call) error {
	if c.status().Role != backend.RoleActive {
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

// cmdWaitAOF is WAITAOF local standbys timeout. A write is only ever answered after it is durable here.
func cmdWaitAOF(c *call) error {
	if c.status().Role != backend.RoleActive {
		return c.Fail("ERR WAITAOF " + errWaitOnStandby)
	}
	if _, err := c.RangeArg(1, 0, 1); err != nil {
		return err
	}
	want, err := c.RangeArg(2, 0, 1<<31-1)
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

// unknownPlace is the LSN of a write that another node was sent and did not answer. Nobody holds it.
const unknownPlace = wal.LSN(math.MaxUint64)

// waitAcked counts standbys at this connection's last write. In a transaction, which holds the lock that writes need, it
// does not wait. A wait without a timeout ends after maxWait with the count of then (R12): whether the client is still
// there is not looked at meanwhile.
func (c *call) waitAcked(want int, timeout time.Duration) int {
	last, n := c.s.last, 0
	if st := c.status(); last.Epoch == 0 || last.Epoch == st.Epoch {
		n = ackedAt(st, last.LSN)
	}
	if n >= want || c.InExec || last.LSN == unknownPlace {
		return n
	}
	if timeout == 0 {
		timeout = maxWait
	}
	ctx, cancel := context.WithTimeout(c.s.info.Kicked, min(timeout, maxWait))
	defer cancel()
	return c.s.srv.opts.Backend.WaitAcked(ctx, last.Epoch, last.LSN, want)
}

const maxWait = time.Hour

func ackedAt(st *backend.Status, lsn wal.LSN) int {
	n := 0
	for _, b := range st.Standbys {
		if b.Durable >= lsn {
			n++
		}
	}
	return n
}

func cmdFailover(c *call) error { return control.Failover(c.ctx, &c.Call, c.s.srv.opts.Backend) }
