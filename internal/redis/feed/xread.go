package feed

import (
	"bytes"
	"slices"
	"strconv"

	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// IsFeedRead reports whether the arguments of XREAD name the change feed.
func IsFeedRead(args [][]byte) bool {
	i := slices.IndexFunc(args, func(a []byte) bool { return commands.EqualFold(a, "streams") })
	return i > 0 && slices.ContainsFunc(args[i:], commands.IsFeedKey)
}

const errFeedAlone = "ERR " + commands.FeedName + " is read alone: XREAD [COUNT n] [BLOCK ms] STREAMS " + commands.FeedName + ":PATTERN ID"

// ParseQuery parses the arguments of XREAD into q and returns the name of the stream.
func ParseQuery(c *commands.Call, q *Query) ([]byte, error) {
	i := 1
	for ; i < len(c.Args) && !c.ArgIs(i, "streams"); i += 2 {
		var err error
		switch {
		case i+1 == len(c.Args):
			return nil, c.Fail(commands.SyntaxError)
		case c.ArgIs(i, "count"):
			var n int64
			n, err = c.IntArg(i + 1)
			q.Count = int(min(max(n, 0), 1<<30))
		case c.ArgIs(i, "block"):
			q.Block = true
			q.Timeout, err = c.MillisArg(i + 1)
		default:
			return nil, c.Fail(commands.SyntaxError)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(c.Args) != i+3 {
		return nil, c.Fail(errFeedAlone)
	}
	name, id := c.Args[i+1], c.Args[i+2]
	if !parseFeedName(q, name) {
		return nil, c.Fail("ERR no such database: " + commands.FeedName + "@0 to @15, or @* for all")
	}
	if q.Now = string(id) == "$"; !q.Now {
		var ok bool
		if q.After, ok = ParseID(string(id)); !ok {
			return nil, c.Fail("ERR Invalid stream ID specified as stream command argument")
		}
	}
	return name, nil
}

// parseFeedName parses the database and key pattern that follow "repld:log" in name.
func parseFeedName(q *Query, name []byte) bool {
	db, pattern, some := bytes.Cut(name[len(commands.FeedName):], []byte{':'})
	if some {
		q.Pattern = pattern
	}
	if len(db) == 0 {
		return true
	}
	if string(db) == "@*" {
		q.Database = AllDatabases
		return true
	}
	var ok bool
	q.Database, ok = commands.ParseDatabase(db[1:])
	return ok
}

// WriteXReadReply writes changes in the format of an XREAD reply.
func WriteXReadReply(w *resp.Writer, name []byte, changes []Change) {
	if w.Proto() == 2 {
		w.Array(1)
		w.Array(2)
	} else {
		w.Map(1)
	}
	w.Bulk(name)
	w.Array(len(changes))
	for i := range changes {
		writeChange(w, &changes[i])
	}
}

// writeChange writes one stream entry. Its field names are unique, because most clients convert an
// entry to a map.
func writeChange(w *resp.Writer, c *Change) {
	w.Array(2)
	w.BulkString(c.ID.String())
	at, n := w.Len(), 0
	text := func(name, value string) {
		w.BulkString(name)
		w.BulkString(value)
		n += 2
	}
	number := func(name string, value int64) { text(name, strconv.FormatInt(value, 10)) }
	element := func(sign byte, name, value []byte) {
		w.BulkHead(1 + len(name))
		w.Raw([]byte{sign})
		w.Raw(name)
		w.Raw([]byte("\r\n"))
		w.Bulk(value)
		n += 2
	}
	text("op", string(c.Op))
	if c.Op != OpMark {
		number("db", int64(c.Database))
	}
	if c.Op == OpSwap {
		number("with", int64(c.With))
	}
	if c.Key != nil {
		w.BulkString("key")
		w.Bulk(c.Key)
		n += 2
	}
	if c.Type != 0 {
		text("type", c.Type.Name(c.Module))
	}
	if c.HasValue() {
		w.BulkString("value")
		w.Bulk(c.Value)
		n += 2
	}
	if c.Expires {
		number("expires_ms", c.ExpireAt)
	}
	number("time_ms", c.TimeMs)
	if c.Omitted != "" {
		text("omitted", c.Omitted)
	}
	for i := range c.Elements {
		e := &c.Elements[i]
		if e.Gone {
			element('-', e.Name, nil)
			continue
		}
		element('+', e.Name, e.Value)
		if e.Until != 0 {
			element('~', e.Name, strconv.AppendInt(nil, e.Until, 10))
		}
	}
	w.InsertArray(at, n)
}
