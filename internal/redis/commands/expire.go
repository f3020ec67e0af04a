package commands

// expireOptions are the conditions of the EXPIRE family.
type expireOptions struct{ nx, xx, gt, lt bool }

func (c *Call) parseExpireOptions() (o expireOptions, err error) {
	for i := 3; i < len(c.Args); i++ {
		switch c.LowerArg(i) {
		case "nx":
			o.nx = true
		case "xx":
			o.xx = true
		case "gt":
			o.gt = true
		case "lt":
			o.lt = true
		default:
			return o, c.Fail("ERR Unsupported option " + CString(c.Args[i]))
		}
	}
	if o.nx && (o.xx || o.gt || o.lt) {
		return o, c.Fail("ERR NX and XX, GT or LT options at the same time are not compatible")
	}
	if o.gt && o.lt {
		return o, c.Fail("ERR GT and LT options at the same time are not compatible")
	}
	return o, nil
}

// allow reports whether the options permit changing an expiry from old (0 for none) to when.
func (o expireOptions) allow(old, when int64) bool {
	switch {
	case o.nx && old != 0, o.xx && old == 0:
		return false
	case o.gt && (old == 0 || when <= old):
		return false
	case o.lt && old != 0 && when >= old:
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
	e, ok, err := c.View.Get(key)
	if err != nil {
		return err
	}
	if !ok || !o.allow(e.ExpireAt, when) {
		c.W.Int(0)
		return nil
	}
	c.W.Int(1)
	if when <= c.NowMs {
		_, err := c.Txn.Delete(key)
		return err
	}
	return c.setExpire(key, when)
}

// cmdTTL implements TTL, PTTL, EXPIRETIME and PEXPIRETIME. It replies -2 for a missing key and -1
// for a key without expiry. Seconds are rounded to the nearest integer.
func cmdTTL(c *Call) error {
	e, ok, err := c.View.Get(c.Args[1])
	if err != nil {
		return err
	}
	c.CountLookup(ok)
	if !ok {
		c.W.Int(-2)
		return nil
	}
	if e.ExpireAt == 0 {
		c.W.Int(-1)
		return nil
	}
	// A key can be past its expiry while a renewal is waiting to be applied.
	left := max(e.ExpireAt-c.View.Now().UnixMilli(), 1)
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
	e, ok, err := c.View.Get(c.Args[1])
	if err != nil {
		return err
	}
	if !ok || e.ExpireAt == 0 {
		c.W.Int(0)
		return nil
	}
	c.W.Int(1)
	return c.setExpire(c.Args[1], 0)
}
