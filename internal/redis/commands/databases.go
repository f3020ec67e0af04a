package commands

import (
	"repld/internal/kv"
	"repld/internal/redis/resp"
)

const (
	errNoDatabase = "ERR DB index is out of range"
	errSameObject = "ERR source and destination objects are the same"
)

// ParseDatabase parses a database number and reports whether that database exists.
func ParseDatabase(arg []byte) (db int, ok bool) {
	v, ok := resp.ParseInt(arg)
	return int(v), ok && v >= 0 && v < kv.Databases
}

// databaseArg parses argument i as a database number.
func (c *Call) databaseArg(i int) (int, error) {
	if _, err := c.IntArgInRange(i, -1<<31, 1<<31-1); err != nil {
		return 0, err
	}
	db, ok := ParseDatabase(c.Args[i])
	if !ok {
		return 0, c.Fail(errNoDatabase)
	}
	return db, nil
}

// UseDB selects the database for subsequent key lookups.
func (c *Call) UseDB(db int) {
	c.DB = db
	if c.View != nil {
		c.View.SelectDB(db)
	}
}

// CmdSelect implements SELECT. Inside a script, it affects only that script.
func CmdSelect(c *Call) error {
	if n, ok := resp.ParseInt(c.Args[1]); ok && n != 0 && n == int64(int32(n)) && c.Shared.ClusterMode() {
		return c.failInClusterMode("SELECT") // also if there is no such database
	}
	db, err := c.databaseArg(1)
	if err != nil {
		return err
	}
	c.UseDB(db)
	c.W.OK()
	return nil
}

func cmdSwapDB(c *Call) error {
	if c.Shared.ClusterMode() {
		return c.failInClusterMode("SWAPDB")
	}
	var dbs [2]int
	for i, which := range []string{"first", "second"} {
		if v, err := c.IntArgOrFail(i+1, "ERR invalid "+which+" DB index"); err != nil {
			return err
		} else if v != int64(int32(v)) {
			return c.Fail("ERR invalid " + which + " DB index")
		}
	}
	for i := range dbs {
		var ok bool
		if dbs[i], ok = ParseDatabase(c.Args[i+1]); !ok {
			return c.Fail(errNoDatabase)
		}
	}
	c.W.OK()
	return c.Txn.SwapDB(dbs[0], dbs[1])
}

func cmdMove(c *Call) error {
	if c.Shared.ClusterMode() {
		return c.failInClusterMode("MOVE")
	}
	key := c.Args[1]
	to, err := c.databaseArg(2)
	if err != nil {
		return err
	}
	if to == c.DB {
		return c.Fail(errSameObject)
	}
	ok, err := c.View.Exists(key)
	if err != nil {
		return err
	}
	taken, err := c.existsInDB(to, key)
	if err != nil {
		return err
	}
	if !ok || taken {
		c.W.Int(0)
		return nil
	}
	c.W.Int(1)
	c.Txn.MarkSource(key)
	return c.Txn.MoveToDB(key, to)
}

// existsInDB reports whether key exists in database db.
func (c *Call) existsInDB(db int, key []byte) (bool, error) {
	defer c.View.SelectDB(c.View.SelectDB(db))
	return c.View.Exists(key)
}

// cmdFlushDB implements FLUSHDB.
func cmdFlushDB(c *Call) error { return c.flushDatabases((*kv.Txn).FlushDB) }

// cmdFlushAll implements FLUSHALL.
func cmdFlushAll(c *Call) error { return c.flushDatabases((*kv.Txn).Clear) }

func (c *Call) flushDatabases(what func(*kv.Txn) error) error {
	if len(c.Args) > 2 || len(c.Args) == 2 && !c.ArgIs(1, "sync") && !c.ArgIs(1, "async") {
		return c.Fail(SyntaxError)
	}
	c.W.OK()
	return what(c.Txn)
}
