package commands

import (
	"repld/internal/kv"
	"repld/internal/redis/resp"
)

func cmdDel(c *Call) error {
	n := int64(0)
	for _, key := range c.Args[1:] {
		existed, err := c.Txn.Delete(key)
		if err != nil {
			return err
		}
		if existed {
			n++
		}
	}
	c.W.Int(n)
	return nil
}

// cmdExists implements EXISTS and TOUCH. A key named twice counts twice.
func cmdExists(c *Call) error { return c.countKeys(kv.View.Exists) }

// cmdTouch looks the keys up, which counts as a use for an LRU policy.
func cmdTouch(c *Call) error {
	return c.countKeys(func(v kv.View, key []byte) (bool, error) {
		_, ok, err := v.Lookup(key)
		return ok, err
	})
}

func (c *Call) countKeys(exists func(kv.View, []byte) (bool, error)) error {
	n := int64(0)
	for _, key := range c.Args[1:] {
		ok, err := exists(c.View, key)
		if err != nil {
			return err
		}
		c.CountHitOrMiss(ok)
		if ok {
			n++
		}
	}
	c.W.Int(n)
	return nil
}

func cmdType(c *Call) error {
	e, ok, err := c.View.Lookup(c.Args[1])
	if err != nil {
		return err
	}
	if !ok {
		c.W.Simple("none")
		return nil
	}
	c.W.Simple(e.TypeName())
	return nil
}

func cmdRename(c *Call) error {
	done, err := c.rename(false)
	if err == nil && done {
		c.W.OK()
	}
	return err
}

func cmdRenameNX(c *Call) error {
	done, err := c.rename(true)
	if err != nil {
		return err
	}
	if done {
		c.W.Int(1)
	} else {
		c.W.Int(0)
	}
	return nil
}

// rename renames a key and keeps its expiry. done is false if unlessExists is set and the target
// exists.
func (c *Call) rename(unlessExists bool) (done bool, err error) {
	from, to := c.Args[1], c.Args[2]
	ok, err := c.View.Exists(from)
	if err != nil {
		return false, err
	}
	if !ok {
		return false, c.Fail(ErrNoKey)
	}
	if string(from) == string(to) {
		return !unlessExists, nil
	}
	if unlessExists {
		taken, err := c.View.Exists(to)
		if err != nil || taken {
			return false, err
		}
		c.Txn.MarkComputed()
	}
	c.Txn.MarkSource(from)
	return true, c.Txn.Rename(from, to)
}

func cmdCopy(c *Call) error {
	replace, db := false, c.DB
	for i := 3; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "replace"):
			replace = true
		case c.ArgIs(i, "db") && i+1 < len(c.Args):
			i++
			var err error
			if db, err = c.databaseArg(i); err != nil {
				return err
			}
		default:
			return c.Fail(SyntaxError)
		}
	}
	if db != 0 && c.Shared.ClusterMode() {
		return c.failInClusterMode("Copying to another database")
	}
	from, to := c.Args[1], c.Args[2]
	if db == c.DB && string(from) == string(to) {
		return c.Fail(errSameObject)
	}
	e, ok, err := c.View.Lookup(from)
	if err != nil {
		return err
	}
	if !ok {
		c.W.Int(0)
		return nil
	}
	c.Scratch = append(c.Scratch[:0], e.Value...)
	e.Value = c.Scratch
	if !replace {
		taken, err := c.existsInDB(db, to)
		if err != nil {
			return err
		}
		if taken {
			c.W.Int(0)
			return nil
		}
	}
	c.W.Int(1)
	defer c.Txn.SelectDB(c.Txn.SelectDB(db))
	defer c.Txn.MarkReplaced(to)
	return c.copyTo(to, e)
}

func cmdDBSize(c *Call) error {
	n, err := c.View.Len()
	if err != nil {
		return err
	}
	c.W.Int(n)
	return nil
}

// withObjectEntry calls answer with the entry that an OBJECT subcommand names, or replies null if
// the key is missing.
func (c *Call) withObjectEntry(answer func(e kv.Entry)) error {
	e, ok, err := c.View.Lookup(c.Args[2])
	if err != nil {
		return err
	}
	if !ok {
		c.W.Null()
		return nil
	}
	answer(e)
	return nil
}

// cmdObjectEncoding replies with the encoding that Redis would choose if the value had been written
// by a single command.
func cmdObjectEncoding(c *Call) error {
	return c.withObjectEntry(func(e kv.Entry) { c.W.BulkString(encodingOf(e)) })
}

func cmdObjectFreq(c *Call) error {
	return c.withObjectEntry(func(kv.Entry) {
		c.W.Error("ERR An LFU maxmemory policy is not selected, access frequency not tracked. repld has no such policy: run replctl hotkeys to find hot keys, or replctl usage to find large ones.")
	})
}

func cmdObjectIdleTime(c *Call) error { return c.withObjectEntry(func(kv.Entry) { c.W.Int(0) }) }
func cmdObjectRefCount(c *Call) error { return c.withObjectEntry(func(kv.Entry) { c.W.Int(1) }) }

// DescribeObject implements DEBUG OBJECT. The address and access times are always 0, because repld
// does not track them.
func (c *Call) DescribeObject(key []byte) error {
	e, ok, err := c.View.Lookup(key)
	if err != nil {
		return err
	}
	if !ok {
		return c.Fail(ErrNoKey)
	}
	c.W.Simple("Value at:0x0 refcount:1 encoding:" + encodingOf(e) + " serializedlength:" + resp.FormatInt(int64(kv.ValueLen(e))) + " lru:0 lru_seconds_idle:0")
	return nil
}
