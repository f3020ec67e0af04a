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
	collectedRowBytes = 96 // of an element in a map, and then in a sorted slice
	copyOverhead      = 24 // a slice header: empty values take memory too
)

// Take accounts for a copy of value. Its error aborts the command.
func (b *CopyBudget) Take(value []byte) error {
	if b.used += len(value) + copyOverhead; b.used > b.limit {
		return writelimit.ReplyBytes.Mark(
			resp.Errorf("ERR", "this command would copy more than %d bytes into memory: "+
				"name fewer keys or elements, or raise client.output_limit. Nothing was done", b.limit))
	}
	return b.call.reserve(b.used)
}

// reserve asks for n bytes in which the command prepares its reply. A refusal also makes the reply
// overflow, so it fails the command even if the caller drops the error.
func (c *Call) reserve(n int) error {
	if !c.W.Reserve(n) {
		return c.OutputLimitError()
	}
	return nil
}
