package commands

import (
	"math"
	"strconv"
	"time"

	"repld/internal/kv"
)

// BlockRequest asks the Host to block a command whose keys have no data yet.
type BlockRequest struct {
	Keys      [][]byte
	Timeout   time.Duration // 0 means no timeout
	Kind      byte          // the kind of data to wait for; see backend.Waiter
	OnTimeout func()        // writes the reply when the timeout expires
}

// Wait blocks the command and retries it when one of its keys may have data. Inside a transaction
// or script, it times out immediately.
func (c *Call) Wait(w BlockRequest) error {
	if c.InExec || !c.Host.Wait(w) {
		w.OnTimeout()
	}
	return ErrReplied
}

// MayConsume reports whether the command may take data from key. A blocked command may use only the
// key that woke it, because other clients may have waited longer on its other keys.
func (c *Call) MayConsume(key []byte) bool { return !c.Blocked || c.ReadyKey == string(key) }

// SecondsArg parses argument i as a timeout in seconds.
func (c *Call) SecondsArg(i int) (time.Duration, error) {
	x, ok := parseLongDouble(c.Args[i])
	if !ok {
		return 0, c.Fail("ERR timeout is not a float or out of range")
	}
	seconds, _ := x.f.Float64()
	switch {
	case x.inf > 0 || seconds > math.MaxInt64/1000:
		return 0, c.Fail("ERR timeout is out of range")
	case x.inf < 0 || seconds < 0:
		return 0, c.Fail("ERR timeout is negative")
	case seconds == 0:
		return 0, nil
	}
	return time.Duration(min(math.Ceil(seconds*1000), float64(MaxTimeoutMs))) * time.Millisecond, nil
}

// MaxTimeoutMs caps timeouts, in milliseconds, so that they fit in a time.Duration.
const MaxTimeoutMs = math.MaxInt64 / 2 / int64(time.Millisecond)

// TimeoutIndex returns the index of the timeout in args, or 0 if the command does not block.
func (c *Command) TimeoutIndex(args [][]byte) int {
	switch {
	case !c.Has(WaitsForKey):
		return 0
	case c.TimeoutKeyword == "" && c.Timeout < 0:
		return len(args) + c.Timeout
	case c.TimeoutKeyword == "":
		return c.Timeout
	}
	for i := 1; i+1 < len(args) && !EqualFold(args[i], "streams"); i++ {
		switch {
		case EqualFold(args[i], c.TimeoutKeyword):
			return i + 1
		case EqualFold(args[i], "group"):
			i += 2
		case EqualFold(args[i], "count"):
			i++
		}
	}
	return 0
}

// ReduceTimeout returns args with the timeout reduced by the time that the command has already
// waited elsewhere. If no time remains, expired is true and the timeout is one millisecond.
func (c *Command) ReduceTimeout(args [][]byte, waited time.Duration) (shorter [][]byte, expired bool) {
	i, unit := c.TimeoutIndex(args), time.Second
	if c.TimeoutKeyword != "" {
		unit = time.Millisecond
	}
	x, ok := parseLongDouble(args[i])
	timeout, _ := x.f.Float64()
	if !ok || timeout <= 0 {
		return args, false
	}
	left := timeout - float64(waited)/float64(unit)
	shorter = append([][]byte(nil), args...)
	if unit == time.Second {
		shorter[i] = strconv.AppendFloat(nil, max(left, 0.001), 'f', 3, 64)
		return shorter, left < 0.001
	}
	shorter[i] = strconv.AppendInt(nil, int64(max(left, 1)), 10)
	return shorter, left < 1
}

// BlockingCommands returns the blocking list commands.
func BlockingCommands() []*Command {
	const list = Write | NoScript | WaitsForKey
	many := KeyRange{1, -2, 1}
	return InGroup("list", []*Command{
		{Name: "blpop", Arity: -3, Flags: list, Keys: many, Specs: "RW access delete", Timeout: -1, Since: "2.0.0", Doc: "Pops the first element of a list. Blocks until one is available.", Do: cmdBPop},
		{Name: "brpop", Arity: -3, Flags: list, Keys: many, Specs: "RW access delete", Timeout: -1, Since: "2.0.0", Doc: "Pops the last element of a list. Blocks until one is available.", Do: cmdBPop},
		{Name: "blmpop", Arity: -5, Flags: Write | WaitsForKey | MovableKeys, Specs: "RW access delete @2#", Timeout: 1, Since: "7.0.0", Doc: "Pops from the first non-empty list. Blocks until an element is available.", Do: cmdBLMPop},
		{Name: "brpoplpush", Arity: 4, Flags: list | DenyOOM, Keys: KeyPair, Specs: "RW access delete|RW insert", Timeout: -1, Since: "2.2.0", Doc: "Moves the last element of a list to the front of another list. Blocks until one is available.", Do: cmdBLMove},
		{Name: "blmove", Arity: 6, Flags: list | DenyOOM, Keys: KeyPair, Specs: "RW access delete|RW insert", Timeout: -1, Since: "6.2.0", Doc: "Pops an element from one list and pushes it to another. Blocks until one is available.", Do: cmdBLMove},
	})
}

// waitKindList is the BlockRequest.Kind for lists.
const waitKindList = 'l'

// cmdBPop implements BLPOP and BRPOP.
func cmdBPop(c *Call) error {
	timeout, err := c.SecondsArg(len(c.Args) - 1)
	if err != nil {
		return err
	}
	keys := c.Args[1 : len(c.Args)-1]
	for _, key := range keys {
		l := &c.list
		if err := c.openSource(l, kv.TypeList, key); err != nil {
			return err
		}
		if l.Len() > 0 {
			c.W.Array(2)
			c.W.Bulk(key)
			return c.pop(l, 1, c.Cmd.Name == "blpop")
		}
	}
	return c.Wait(BlockRequest{keys, timeout, waitKindList, c.W.NullArray})
}

func cmdBLMPop(c *Call) error {
	timeout, err := c.SecondsArg(1)
	if err != nil {
		return err
	}
	keys, left, count, err := c.MPopArgs(2, (*Call).listEndArg)
	if err != nil {
		return err
	}
	for _, key := range keys {
		l := &c.list
		if err := c.openSource(l, kv.TypeList, key); err != nil {
			return err
		}
		if l.Len() > 0 {
			return c.popFrom(l, key, count, left)
		}
	}
	return c.Wait(BlockRequest{keys, timeout, waitKindList, c.W.NullArray})
}

// cmdBLMove implements BLMOVE and BRPOPLPUSH.
func cmdBLMove(c *Call) error {
	fromLeft, toLeft := false, true
	if c.Cmd.Name == "blmove" {
		var err error
		if fromLeft, err = c.listEndArg(3); err != nil {
			return err
		}
		if toLeft, err = c.listEndArg(4); err != nil {
			return err
		}
	}
	timeout, err := c.SecondsArg(len(c.Args) - 1)
	if err != nil {
		return err
	}
	moved, err := c.moveElement(c.Args[1], c.Args[2], fromLeft, toLeft)
	if moved || err != nil {
		return err
	}
	null := c.W.NullArray
	if c.InExec {
		null = c.W.Null // the same reply as LMOVE
	}
	return c.Wait(BlockRequest{c.Args[1:2], timeout, waitKindList, null})
}

// MillisArg parses argument i as a timeout in milliseconds. 0 means no timeout.
func (c *Call) MillisArg(i int) (time.Duration, error) {
	ms, err := c.IntArgOrFail(i, "ERR timeout is not an integer or out of range")
	if err != nil {
		return 0, err
	}
	if ms < 0 {
		return 0, c.Fail("ERR timeout is negative")
	}
	return time.Duration(min(ms, MaxTimeoutMs)) * time.Millisecond, nil
}
