package server

import (
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/wal"
)

// A durability receipt is the log position after a write, formatted as EPOCH/LSN/HASH. It has the
// epoch and chain hash of the frame that holds record LSN. The hash covers every byte of the log up
// to that point, so a client can later ask any node whether the cluster's history still contains
// the write.
//
//   - REPLD.RECEIPT command [argument ...] executes a write and returns [reply, receipt]. An error
//     is returned unchanged, without a receipt.
//   - REPLD.RECEIPTS ON | OFF does the same for all writes on the connection, including EXEC.
//   - REPLD.HISTORY receipt returns [verdict, reason], where the verdict is in, not-in or unknown.
//     It describes the node that is asked, which may be a standby.
//
// A receipt refers to the last record that the command's batch wrote or saw, which is at or after
// the write. A write that changed nothing also gets a receipt, which covers the state that it saw.

// cmdReceipt implements REPLD.RECEIPT command [argument ...].
func cmdReceipt(c *call) error {
	args := c.Args[1:]
	cmd, _ := c.s.srv.shared.Table.Lookup(args)
	_, can := c.s.srv.opts.Backend.(backend.ReceiptChecker)
	switch {
	case !can:
		return c.Fail("ERR this server does not support receipts")
	case cmd == nil:
		return c.Fail(c.s.srv.unknownCommand(args))
	case !cmd.ArityOK(len(args)):
		return c.Fail("ERR wrong number of arguments for '" + cmd.Full + "' command")
	case !cmd.Has(commands.Write) || cmd.Has(commands.Control|commands.Unbatched|commands.Blocking|commands.WaitsForKey) || cmd.Do == nil || cmd.Name == "repld.receipt" || (cmd.Has(commands.NoMulti) && cmd.Name != "repld.once"):
		return c.Fail("ERR REPLD.RECEIPT requires a write command and does not support '" + cmd.Full + "'")
	}
	c.s.submission.current.receipt = true
	outer, outerArgs := c.Cmd, c.Args
	c.Cmd, c.Args = cmd, args
	c.BeginOOMCheck(cmd)
	err := cmd.Do(&c.Call)
	c.Cmd, c.Args = outer, outerArgs
	return err
}

// cmdReceipts implements REPLD.RECEIPTS ON | OFF.
func cmdReceipts(c *call) error {
	_, can := c.s.srv.opts.Backend.(backend.ReceiptChecker)
	on := c.ArgIs(1, "on")
	switch {
	case !can:
		return c.Fail("ERR this server does not support receipts")
	case !on && !c.ArgIs(1, "off"):
		return c.Fail("ERR syntax error: REPLD.RECEIPTS ON or OFF")
	case on && (c.s.srv.opts.Forward != nil || c.s.fwd.enabled()):
		return c.Fail("ERR REPLD.RECEIPTS is not supported on a node that forwards commands: put REPLD.RECEIPT before each command")
	}
	c.s.receipts = on
	c.W.OK()
	return nil
}

// cmdHistory implements REPLD.HISTORY receipt.
func cmdHistory(c *call) error {
	h, can := c.s.srv.opts.Backend.(backend.ReceiptChecker)
	if !can {
		return c.Fail("ERR this server does not support receipts")
	}
	p, err := wal.ParsePosition(string(c.Args[1]))
	if err != nil {
		return c.Fail("ERR " + commands.SingleLine(err.Error()))
	}
	verdict, why := h.InHistory(p)
	c.W.Array(2)
	c.W.BulkString(string(verdict))
	c.W.BulkString(why)
	return nil
}

// addReceipts adds the requested receipts to the replies of a committed batch.
func (sub *submission) addReceipts() {
	s := sub.s
	any := false
	for i := range s.batch.entries[:s.batch.next] {
		any = any || s.batch.entries[i].receipt
	}
	h, can := s.srv.opts.Backend.(backend.ReceiptChecker)
	if !any || !can {
		return
	}
	lsn := sub.result.LSN
	if lsn == 0 {
		lsn = s.srv.opts.Backend.Status().Applied
	}
	at, err := h.Receipt(lsn)
	if err != nil {
		s.srv.opts.Logger.Warn("failed to create a receipt", "client", s.info.ID, "lsn", lsn, "error", err)
	}
	replies := append([]byte(nil), s.out.Bytes()[sub.base:]...)
	s.out.Truncate(sub.base)
	for i := range s.batch.entries[:s.batch.next] {
		e := &s.batch.entries[i]
		reply := replies[e.from-sub.base : e.to-sub.base]
		e.from = s.out.Len()
		if e.receipt && len(reply) > 0 && reply[0] != '-' {
			s.out.Array(2)
			s.out.Raw(reply)
			if err == nil {
				s.out.BulkString(at.String())
			} else {
				s.out.Null()
			}
		} else {
			s.out.Raw(reply)
		}
		e.to = s.out.Len()
	}
}
