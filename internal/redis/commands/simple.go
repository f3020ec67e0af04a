package commands

import (
	"time"
)

func ReplyOK(c *Call) error {
	c.W.OK()
	return nil
}

func ReplyZero(c *Call) error {
	c.W.Int(0)
	return nil
}

func ReplyEmptyArray(c *Call) error {
	c.W.Array(0)
	return nil
}

func CmdTime(c *Call) error {
	now := time.Now()
	if c.Shared.AgreedTime != nil {
		now = c.Shared.AgreedTime(now) // clients compute expiry times from the reply
	}
	c.W.Array(2)
	c.W.BulkInt(now.Unix())
	c.W.BulkInt(int64(now.Nanosecond() / 1000))
	return nil
}
