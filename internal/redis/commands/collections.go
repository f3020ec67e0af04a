package commands

import (
	"errors"
	"math"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// OpenBlockingKey opens a key that the command may block on. Once the command is blocked, a value
// of another type is treated as missing, so the command stays blocked.
func (c *Call) OpenBlockingKey(o Collection, typ kv.Type, key []byte) error {
	if !c.MayConsume(key) {
		return o.Open(c.View, key, kv.Entry{}, false)
	}
	if c.Blocked {
		if e, ok, err := c.View.Lookup(key); err != nil || ok && e.Type != typ {
			return errors.Join(err, o.Open(c.View, key, kv.Entry{}, false))
		}
	}
	return c.OpenCollection(o, typ, key)
}

// getTyped returns the entry stored at key. It replies WRONGTYPE if the entry is not of type typ.
func (c *Call) getTyped(key []byte, typ kv.Type) (e kv.Entry, ok bool, err error) {
	e, ok, err = c.View.Lookup(key)
	if err != nil {
		return e, false, err
	}
	if ok && e.Type != typ {
		return e, false, c.Fail(WrongType)
	}
	c.MultiRow = c.MultiRow || e.Rows != 0
	return e, ok, nil
}

// Collection is the interface that all collection types implement.
type Collection interface {
	Open(rows kv.RowReader, key []byte, e kv.Entry, ok bool) error
	Save() error
	Len() int
	Detach()
}

// OpenCollection loads the collection at key into o, which is empty if the key does not exist.
// Unless Detach is called, o is valid only until another key is read.
func (c *Call) OpenCollection(o Collection, typ kv.Type, key []byte) error {
	e, ok, err := c.getTyped(key, typ)
	if err != nil {
		return err
	}
	return o.Open(c.View, key, e, ok)
}

// OpenHash opens the hash at key in c.Hash.
func (c *Call) OpenHash(key []byte) (*collection.Hash, error) {
	return &c.Hash, c.OpenCollection(&c.Hash, kv.TypeHash, key)
}

// OpenSet opens the set at key in c.Set.
func (c *Call) OpenSet(key []byte) (*collection.Set, error) {
	return &c.Set, c.OpenCollection(&c.Set, kv.TypeSet, key)
}

// OpenList opens the list at key in c.List.
func (c *Call) OpenList(key []byte) (*collection.List, error) {
	return &c.List, c.OpenCollection(&c.List, kv.TypeList, key)
}

func (c *Call) OpenStream(key []byte) (*collection.Stream, error) {
	if IsFeedKey(key) {
		return nil, c.Fail(errFeed)
	}
	return &c.stream, c.OpenCollection(&c.stream, kv.TypeStream, key)
}

// OpenStreamSource opens a stream that the command may block on.
func (c *Call) OpenStreamSource(key []byte) (*collection.Stream, error) {
	if IsFeedKey(key) {
		return nil, c.Fail(errFeed)
	}
	return &c.stream, c.OpenBlockingKey(&c.stream, kv.TypeStream, key)
}

func (c *Call) OpenZSet(key []byte) (*collection.ZSet, error) {
	return &c.zset, c.OpenCollection(&c.zset, kv.TypeZSet, key)
}

// OpenZSetSource opens a sorted set that the command may block on.
func (c *Call) OpenZSetSource(key []byte) (*collection.ZSet, error) {
	return &c.zset, c.OpenBlockingKey(&c.zset, kv.TypeZSet, key)
}

// ScanOptions holds the arguments of HSCAN, SSCAN and ZSCAN.
type ScanOptions struct {
	Cursor   uint64
	Pattern  []byte
	Count    int
	NoValues bool // NOVALUES or NOSCORES was given
}

// scanArgs parses the options after the cursor, which is argument 2.
func (c *Call) scanArgs() (o ScanOptions, err error) {
	o.Count = 10
	for i := 3; i < len(c.Args); i += 2 {
		more := i+1 < len(c.Args)
		switch {
		case c.ArgIs(i, "count") && more:
			v, err := c.IntArg(i + 1)
			if err != nil {
				return o, err
			}
			if v < 1 {
				return o, c.Fail(SyntaxError)
			}
			o.Count = int(min(v, maxScanCount))
		case c.ArgIs(i, "match") && more:
			o.Pattern = c.Args[i+1]
		case c.ArgIs(i, "novalues") && c.Cmd.Name == "hscan", c.ArgIs(i, "noscores") && c.Cmd.Name == "zscan":
			o.NoValues = true
			i--
		default:
			return o, c.Fail(SyntaxError)
		}
	}
	return o, nil
}

// ScanCollection implements HSCAN, SSCAN and ZSCAN. scan writes the elements and returns the next
// cursor and the number of reply items it wrote.
func (c *Call) ScanCollection(o Collection, typ kv.Type, scan func(ScanOptions) (next uint64, parts int, err error)) error {
	cursor, ok := parseCursor(c.Args[2])
	if !ok {
		return c.Fail("ERR invalid cursor")
	}
	if err := c.OpenCollection(o, typ, c.Args[1]); err != nil {
		return err
	}
	if o.Len() == 0 {
		c.W.InsertScan(c.W.Len(), 0, 0)
		return nil
	}
	options, err := c.scanArgs()
	if err != nil {
		return err
	}
	options.Cursor = cursor
	at := c.W.Len()
	next, parts, err := scan(options)
	if err != nil {
		return err
	}
	c.W.InsertScan(at, next, parts)
	return nil
}

// ReserveRows refuses a write whose result of n rows would exceed the record's budget. Commands
// call it while they collect the result. A command that only replies with it needs less memory.
func (c *Call) ReserveRows(n int) error {
	if !c.Cmd.Has(Write) {
		return c.reserveTotal(n * collectedRowBytes)
	}
	if c.precomputing != nil {
		return c.precomputing.reserveRows(c, n)
	}
	return c.Txn.ReserveRows(n)
}

// copyTo stores a copy of e, including its rows, at key.
func (c *Call) copyTo(key []byte, e kv.Entry) error {
	if e.Type == kv.TypeString {
		return c.Txn.Set(key, e.Value, e.ExpireAt)
	}
	if e.Rows == 0 {
		return c.Txn.PutCollection(key, e.Type, e.Value, e.ExpireAt)
	}
	elements, _ := layout.SplitElementCount(e.Value)
	if e.Type == kv.TypeZSet {
		elements *= collection.RowsPerMember
	}
	if err := c.ReserveRows(int(elements)); err != nil {
		return err
	}
	id, err := c.Txn.NewID()
	if err != nil {
		return err
	}
	if err := collection.CopyRows(c.Txn, collection.LiveRows(c.View, e), key, e.Rows, id, key); err != nil {
		return err
	}
	if e.Type == kv.TypeStream {
		if err := collection.CopyGroups(c.Txn, c.View, key, e.Rows, id); err != nil {
			return err
		}
	}
	if err := c.Txn.PutCollection(key, e.Type, layout.WithID(e.Value, id), e.ExpireAt); err != nil {
		return err
	}
	_, err = collection.BuildIndex(c.Txn, key, math.MaxInt) // the source may await its conversion
	return err
}

// encodingOf returns the encoding that OBJECT ENCODING reports for e.
func encodingOf(e kv.Entry) string {
	var o interface {
		Collection
		Encoding() string
	}
	switch e.Type {
	case kv.TypeHash:
		o = new(collection.Hash)
	case kv.TypeSet:
		o = new(collection.Set)
	case kv.TypeZSet:
		o = new(collection.ZSet)
	case kv.TypeList:
		o = new(collection.List)
	case kv.TypeStream:
		return "stream"
	case kv.TypeLargeString, kv.TypeModule:
		return "raw"
	default:
		return stringEncoding(e.Value)
	}
	if err := o.Open(nil, nil, e, true); err != nil {
		return "unknown"
	}
	return o.Encoding()
}

// ApplyEachAndReplyCount calls change for each argument after the key and replies with the number
// of calls that returned true.
func (c *Call) ApplyEachAndReplyCount(change func([]byte) (bool, error)) error {
	n := int64(0)
	for _, m := range c.Args[2:] {
		did, err := change(m)
		if err != nil {
			return err
		}
		if did {
			n++
		}
	}
	c.W.Int(n)
	return nil
}
