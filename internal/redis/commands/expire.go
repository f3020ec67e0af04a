package commands

import (
	"math"
)

// ExpireOptions are the conditions of the EXPIRE family.
type ExpireOptions struct{ NX, XX, GT, LT bool }

func (c *Call) parseExpireOptions() (o ExpireOptions, err error) {
	for i := 3; i < len(c.Args); i++ {
		switch c.LowerArg(i) {
		case "nx":
			o.NX = true
		case "xx":
			o.XX = true
		case "gt":
			o.GT = true
		case "lt":
			o.LT = true
		default:
			return o, c.Fail("ERR Unsupported option " + CString(c.Args[i]))
		}
	}
	if o.NX && (o.XX || o.GT || o.LT) {
		return o, c.Fail("ERR NX and XX, GT or LT options at the same time are not compatible")
	}
	if o.GT && o.LT {
		return o, c.Fail("ERR GT and LT options at the same time are not compatible")
	}
	return o, nil
}

// Allow reports whether the options permit changing an expiry from old (0 for none) to when.
func (o ExpireOptions) Allow(old, when int64) bool {
	switch {
	case o.NX && old != 0, o.XX && old == 0:
		return false
	case o.GT && (old == 0 || when <= old):
		return false
	case o.LT && old != 0 && when >= old:
		return false
	}
	return true
}

// cmdExpire implements EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT.
func cmdExpire(c *Call) error {
	o, err := c.parseExpireOptions()
	if err != nil {
		return err
	}
	when, err := c.parseExpireTime()
	if err != nil {
		return err
	}
	key := c.Args[1]
	e, ok, err := c.View.Lookup(key)
	if err != nil {
		return err
	}
	if !ok || !o.Allow(e.ExpireAt, when) {
		c.W.Int(0)
		return nil
	}
	c.W.Int(1)
	if c.HasPassed(when) {
		_, err := c.Txn.Delete(key)
		return err
	}
	return c.SetExpire(key, when)
}

// cmdTTL implements TTL, PTTL, EXPIRETIME and PEXPIRETIME. It replies -2 for a missing key and -1
// for a key without expiry. Seconds are rounded to the nearest integer.
func cmdTTL(c *Call) error {
	e, ok, err := c.View.Lookup(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(ok)
	if !ok {
		c.W.Int(-2)
		return nil
	}
	if e.ExpireAt == 0 {
		c.W.Int(-1)
		return nil
	}
	now := c.View.Now()
	if c.Replay {
		now = c.Now
	}
	// A key can be past its expiry while a renewal is waiting to be applied.
	left := max(e.ExpireAt-now.UnixMilli(), 1)
	switch c.Cmd.Name {
	case "ttl":
		c.W.Int(roundSeconds(left))
	case "pttl":
		c.W.Int(left)
	case "expiretime":
		c.W.Int(roundSeconds(e.ExpireAt))
	default:
		c.W.Int(e.ExpireAt)
	}
	return nil
}

// roundSeconds rounds milliseconds to the nearest second without overflowing.
func roundSeconds(ms int64) int64 { return ms/1000 + (ms%1000+500)/1000 }

func cmdPersist(c *Call) error {
	e, ok, err := c.View.Lookup(c.Args[1])
	if err != nil {
		return err
	}
	if !ok || e.ExpireAt == 0 {
		c.W.Int(0)
		return nil
	}
	c.W.Int(1)
	return c.SetExpire(c.Args[1], 0)
}

// SetExpire sets the expiry of an existing key. A time of 0 removes the expiry, and a time in the
// past deletes the key.
func (c *Call) SetExpire(key []byte, at int64) error {
	if at != 0 && c.HasPassed(at) {
		_, err := c.Txn.Delete(key)
		return err
	}
	_, err := c.Txn.SetExpire(key, at)
	return err
}

// parseExpireTime parses argument 2 of the EXPIRE family and returns it in Unix milliseconds.
// Negative times are allowed and delete the key.
func (c *Call) parseExpireTime() (int64, error) {
	when, err := c.IntArg(2)
	if err != nil {
		return 0, err
	}
	if c.Cmd.Name == "expire" || c.Cmd.Name == "expireat" {
		if when > math.MaxInt64/1000 || when < math.MinInt64/1000 {
			return 0, c.FailExpire()
		}
		when *= 1000
	}
	if c.Cmd.Name == "expire" || c.Cmd.Name == "pexpire" {
		if when > math.MaxInt64-c.NowMs {
			return 0, c.FailExpire()
		}
		when += c.NowMs
	}
	return when, nil
}
