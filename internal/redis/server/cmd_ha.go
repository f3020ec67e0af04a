package server

import (
	"cmp"
	"context"
	"math"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/control"
	"repld/internal/redis/ending"
	"repld/internal/redis/resp"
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
	return c.replyAcked(int(min(max(want, 0), 1<<31-1)), timeout)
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
	return c.replyAcked(int(want), timeout)
}

// writeAcked writes the reply of WAIT or WAITAOF for n standbys.
func writeAcked(w *resp.Writer, cmd *commands.Command, n int) {
	if cmd.Name == "waitaof" {
		w.Array(2)
		w.Int(1)
	}
	w.Int(int64(n))
}

// unknownLSN stands for the LSN of a forwarded write that got no reply. No standby is counted as
// holding it.
const unknownLSN = wal.LSN(math.MaxUint64)

// replyAcked replies with the number of standbys that hold this connection's last write. It does
// not wait inside a transaction, which holds the lock that writes need. A wait without a timeout
// ends after maxWait (R12).
func (c *call) replyAcked(want int, timeout time.Duration) error {
	s, n := c.s, 0
	last := s.lastWrite
	if st := c.groupStatus(); last.Epoch == 0 || last.Epoch == st.Epoch {
		n = countAcked(st, last.LSN)
	}
	if n < want && !c.InExec && last.LSN != unknownLSN {
		w, ctx, end := s.blocker.beginWait(waitForData)
		defer end()
		ctx, cancel := context.WithTimeout(ctx, min(cmp.Or(timeout, maxWait), maxWait))
		defer cancel()
		n = s.srv.opts.Backend.WaitAcked(ctx, last.Epoch, last.LSN, want)
		switch why := w.ended(); {
		case why == errUnblocked:
			return c.Fail(unblockedReply)
		case why == backend.ErrWaitCanceled && !s.relayed:
			s.end.Record(ending.Abandoned)
			return nil // a count would say that the timeout has passed
		}
	}
	writeAcked(c.W, c.Cmd, n)
	return nil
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
