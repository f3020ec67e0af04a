package workload

import (
	"context"
	"fmt"

	"repld/test/torture/serial"
)

// The clients share a window of liveKeys lists and as many counters, so that their transactions
// conflict. The window advances by one key every idsPerKey IDs, so that the lists stay short.
const (
	liveKeys  = 3
	idsPerKey = 200
)

func (c *client) randomOp(verbs ...serial.Verb) serial.Op {
	op, id := serial.Op{Verb: verbs[c.rnd.IntN(len(verbs))]}, c.load.nextID()
	kind := "list"
	if op.Verb == serial.Increment || op.Verb == serial.Get {
		kind = "counter"
	}
	op.Key = fmt.Sprintf("%s%s%d", c.load.o.Prefix, kind, id/idsPerKey+c.rnd.IntN(liveKeys))
	if op.Verb == serial.Append {
		op.Value = id
	}
	return op
}

// randomPipeline sends up to four commands, transactions and scripts, of up to four operations.
func (c *client) randomPipeline(ctx context.Context) error {
	verbs := []serial.Verb{
		serial.Append, serial.Append, serial.Read, serial.Read, serial.Increment, serial.Get,
	}
	requests := make([]request, 1+c.rnd.IntN(4))
	for i := range requests {
		ops := make([]serial.Op, 1+c.rnd.IntN(4))
		for j := range ops {
			ops[j] = c.randomOp(verbs...)
		}
		switch c.rnd.IntN(3) {
		case 0:
			requests[i] = single(ops[0])
		case 1:
			requests[i] = multi(ops...)
		default:
			requests[i] = script(ops...)
		}
	}
	_, err := c.send(ctx, requests...)
	return err
}

// readWithoutPermissionToWrite reads in a transaction, and tries to append. The append is recorded
// as refused whatever the reply is, so it is an anomaly if any client reads its value.
func (c *client) readWithoutPermissionToWrite(ctx context.Context) error {
	write, _ := c.execute(ctx, single(c.randomOp(serial.Append)))
	write[0].Outcome = serial.Refused
	c.load.record(write)
	return c.readSnapshot(ctx)
}

// readSnapshot reads a list and a counter in one transaction.
func (c *client) readSnapshot(ctx context.Context) error {
	_, err := c.send(ctx, multi(c.randomOp(serial.Read), c.randomOp(serial.Get)))
	return err
}
