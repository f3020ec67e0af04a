package commands

import "time"

func OK(c *Call) error {
	c.W.OK()
	return nil
}

func Zero(c *Call) error {
	c.W.Int(0)
	return nil
}

func EmptyArray(c *Call) error {
	c.W.Array(0)
	return nil
}

func Time(c *Call) error {
	now := time.Now()
	c.W.Array(2)
	c.W.BulkInt(now.Unix())
	c.W.BulkInt(int64(now.Nanosecond() / 1000))
	return nil
}

func NoCluster(c *Call) error {
	return c.Fail("ERR This instance has cluster support disabled")
}
