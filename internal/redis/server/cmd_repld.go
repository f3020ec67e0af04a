package server

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/resp"
)

// cmdEpoch implements REPLD.EPOCH [seen]. The client passes the highest epoch that it has seen. A
// node with a lower epoch is a stale active or is lagging, and must not serve that client. This
// extends R3 to clients.
func cmdEpoch(c *call) error {
	if len(c.Args) > 2 {
		return c.FailArity()
	}
	st := c.groupStatus()
	if len(c.Args) == 2 {
		seen, err := c.IntArg(1)
		if err != nil {
			return err
		}
		if seen > int64(st.Epoch) {
			c.s.end.Record(ending.Refused)
			return c.Fail("STALE node " + st.Node + " knows epoch " + resp.FormatInt(int64(st.Epoch)) + ", the client has seen " + resp.FormatInt(seen))
		}
	}
	c.s.fwd.reported = c.s.fwd.enabled()
	c.W.Map(5)
	c.W.BulkString("forwards") // whether this connection's commands go to the active
	c.W.Bool(c.s.fwd.reported)
	c.W.BulkString("epoch")
	c.W.Int(int64(st.Epoch))
	c.W.BulkString("role")
	c.W.BulkString(string(st.Role))
	c.W.BulkString("node")
	c.W.BulkString(st.Node)
	c.W.BulkString("active")
	c.W.BulkString(st.Active)
	return nil
}

// maxOnceTTLMillis limits how long a REPLD.ONCE result is kept, because results are stored in the
// state.
const maxOnceTTLMillis = 7 * 24 * 3600 * 1000

// cmdOnce implements REPLD.ONCE id ttl-ms command [argument ...].
func cmdOnce(c *call) error {
	id := c.Args[1]
	if len(id) == 0 || len(id) > kv.MaxIDBytes {
		return c.Fail("ERR the id must have 1 to " + resp.FormatInt(kv.MaxIDBytes) + " bytes")
	}
	if kv.IsReservedResultID(id) {
		return c.Fail("ERR this id is reserved for the server")
	}
	ttl, err := c.IntArgInRange(2, 1, maxOnceTTLMillis)
	if err != nil {
		return err
	}
	cmd, args, err := c.onceCommand()
	if err != nil {
		return err
	}
	return c.executeOnce(id, ttl, cmd, args, func() error {
		outer, outerArgs := c.Cmd, c.Args
		c.Cmd, c.Args = cmd, args
		defer func() { c.Cmd, c.Args = outer, outerArgs }()
		c.BeginOOMCheck(cmd)
		return cmd.Do(&c.Call)
	})
}

// onceCommand returns the command wrapped in REPLD.ONCE, or an error if it is not allowed there.
func (c *call) onceCommand() (*commands.Command, [][]byte, error) {
	args := c.Args[3:]
	cmd, _ := c.s.srv.shared.Table.Lookup(args)
	switch {
	case cmd == nil:
		return nil, nil, c.Fail(c.s.srv.unknownCommand(args))
	case !cmd.ArityOK(len(args)):
		return nil, nil, c.Fail("ERR wrong number of arguments for '" + cmd.Full + "' command")
	case !cmd.Has(commands.Write) || cmd.Has(commands.Control|commands.Unbatched|commands.Blocking|commands.NoMulti) || cmd.Do == nil:
		return nil, nil, c.Fail("ERR REPLD.ONCE requires a write command and does not support '" + cmd.Full + "'")
	}
	return cmd, args, nil
}

// onceHash returns a fingerprint of a command. Argument lengths are hashed too, so that argument
// boundaries are unambiguous. The timeout of a blocking command is excluded, because a client that
// retries has already used part of it.
func onceHash(cmd *commands.Command, args [][]byte) uint64 {
	d, timeout := xxhash.New(), cmd.TimeoutIndex(args)
	var n [8]byte
	for i, a := range args {
		if i == timeout && i > 0 {
			continue
		}
		binary.LittleEndian.PutUint64(n[:], uint64(len(a)))
		_, _ = d.Write(n[:]) // writing to a hash cannot fail
		_, _ = d.Write(a)
	}
	return d.Sum64()
}
