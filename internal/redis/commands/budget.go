package commands

import (
	"repld/internal/base/writelimit"
	"repld/internal/redis/resp"
)

// CopyBudget limits how many bytes a command copies into memory, because a short command can name
// the same value many times. The limit is the maximum reply size, but at least minBudget.
type CopyBudget struct {
	call        *Call
	used, limit int
}

// NewBudget returns the budget of one command.
func (c *Call) NewBudget() CopyBudget { return CopyBudget{call: c, limit: max(c.W.Limit(), minBudget)} }

const (
	minBudget         = 64 << 20
	collectedRowBytes = 96       // of an element in a map, and then in a sorted slice
	copyOverhead      = 24       // a slice header: empty values take memory too
	smallCopies       = 16 << 10 // up to which a command does not ask for memory
)

// Take accounts for a copy of value. Its error aborts the command.
func (b *CopyBudget) Take(value []byte) error {
	if b.used += len(value) + copyOverhead; b.used > b.limit {
		return writelimit.ReplyBytes.Mark(
			resp.Errorf("ERR", "this command would copy more than %d bytes into memory: "+
				"name fewer keys or elements, or raise client.output_limit. Nothing was done", b.limit))
	}
	return b.call.Reserve(len(value) + copyOverhead)
}

// Reserve asks for n more bytes, before the command allocates them for something other than its
// reply or record (R29). A refusal also makes the reply overflow, so it fails the command even if
// the caller drops the error.
func (c *Call) Reserve(n int) error {
	c.copied += n
	return c.reserveTotal(c.copied)
}

// MayKeep is [Call.Reserve] for a copy of an element in a slice or map. If it returns false, the
// command has failed, and a callback may just stop.
func (c *Call) MayKeep(element []byte) bool {
	return c.Reserve(len(element)+collectedRowBytes) == nil
}

// ReleaseCopies ends the reservations of a command, so that the next one can use the same memory.
func (c *Call) ReleaseCopies() { c.copied = 0 }

func (c *Call) reserveTotal(n int) error {
	if n <= smallCopies || c.ReserveMemory == nil {
		return nil
	}
	err := c.ReserveMemory(n)
	if err != nil {
		c.W.SetOverflow()
	}
	return err
}
