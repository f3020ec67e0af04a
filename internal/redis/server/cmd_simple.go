package server

import (
	"time"
)

func cmdOK(c *call) error {
	c.W.OK()
	return nil
}

func cmdZero(c *call) error {
	c.W.Int(0)
	return nil
}

func cmdEmptyArray(c *call) error {
	c.W.Array(0)
	return nil
}

func cmdTime(c *call) error {
	now := time.Now()
	c.W.Array(2)
	c.W.BulkInt(now.Unix())
	c.W.BulkInt(int64(now.Nanosecond() / 1000))
	return nil
}

func cmdNoCluster(c *call) error { return c.Fail("ERR This instance has cluster support disabled") }
