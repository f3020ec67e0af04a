package stream

import (
	"bytes"
	"math"
	"strconv"

	"repld/internal/collection"
	"repld/internal/redis/commands"
)

// Commands returns the stream commands, including those for consumer groups.
func Commands() []*commands.Command {
	const add = commands.Write | commands.DenyOOM | commands.Fast
	return commands.WithDocGroup("stream", append([]*commands.Command{
		{Name: "xadd", Arity: -5, Flags: add, Keys: commands.Key1, Specs: "RW update", Tips: "nondeterministic_output", Since: "5.0.0", Doc: "Adds an entry.", Do: cmdXAdd},
		{Name: "xrange", Arity: -4, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Since: "5.0.0", Doc: "Returns the entries between two ids.", Do: cmdXRange},
		{Name: "xrevrange", Arity: -4, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Since: "5.0.0", Doc: "Returns the entries between two ids, in reverse order.", Do: cmdXRange},
		{Name: "xlen", Arity: 2, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO", Since: "5.0.0", Doc: "Counts the entries.", Do: cmdXLen},
		{Name: "xread", Arity: -4, Flags: commands.Read | commands.WaitsForKey | commands.MovableKeys, Specs: "RO access @STREAMS:2", TimeoutKeyword: "block", Since: "5.0.0", Doc: "Returns the entries after given ids from several streams. Can block until one is available.", Do: cmdXRead},
		{Name: "xsetid", Arity: -3, Flags: add, Keys: commands.Key1, Specs: "RW update", Since: "5.0.0", Doc: "Sets the last id of a stream.", Do: cmdXSetID},
		{Name: "xdel", Arity: -3, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW delete", Since: "5.0.0", Doc: "Deletes entries.", Do: cmdXDel},
		{Name: "xdelex", Arity: -5, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW delete", Since: "8.2.0", Doc: "Deletes entries, with a policy for those that groups still refer to.", Do: cmdXDelEX},
		{Name: "xtrim", Arity: -4, Flags: commands.Write, Keys: commands.Key1, Specs: "RW delete", Tips: "nondeterministic_output", Since: "5.0.0", Doc: "Deletes the oldest entries, by maximum length or minimum id.", Do: cmdXTrim},
	}, groupCommands()...))
}

const errStreamID = "ERR Invalid stream ID specified as stream command argument"

// parseStreamID parses a stream ID. An ID without a sequence number gets defaultSeq. seq is false
// for the form "ms-*".
func parseStreamID(b []byte, defaultSeq uint64) (id collection.StreamID, seq, ok bool) {
	if len(b) > 127 {
		return id, true, false
	}
	b, _, _ = bytes.Cut(b, []byte{0})
	ms, rest, more := bytes.Cut(b, []byte{'-'})
	if id.Ms, ok = parseUnsigned(ms); !ok {
		return id, true, false
	}
	switch {
	case !more:
		id.Seq = defaultSeq
	case string(rest) == "*":
		return id, false, true
	default:
		id.Seq, ok = parseUnsigned(rest)
	}
	return id, true, ok
}

// parseUnsigned parses a number as strtoull does, but rejects negative numbers.
func parseUnsigned(b []byte) (uint64, bool) {
	b = bytes.TrimPrefix(bytes.TrimLeft(b, " \t\n\v\f\r"), []byte{'+'})
	v, err := strconv.ParseUint(string(b), 10, 64)
	return v, err == nil && b[0] != '_'
}

// streamID parses argument i as a stream ID.
func streamID(c *commands.Call, i int, defaultSeq uint64) (collection.StreamID, error) {
	id, seq, ok := parseStreamID(c.Args[i], defaultSeq)
	if !ok || !seq {
		return id, c.Fail(errStreamID)
	}
	return id, nil
}

// streamIDs parses args as stream IDs.
func streamIDs(c *commands.Call, args [][]byte) ([]collection.StreamID, error) {
	ids := make([]collection.StreamID, len(args))
	for i, arg := range args {
		id, seq, ok := parseStreamID(arg, 0)
		if !ok || !seq {
			return nil, c.Fail(errStreamID)
		}
		ids[i] = id
	}
	return ids, nil
}

// rangeStart and rangeEnd parse argument i as a range bound: an ID, an exclusive ID prefixed with
// "(", "-" or "+".
func rangeStart(c *commands.Call, i int) (collection.StreamID, error) {
	return rangeBound(c, i, 0, "ERR invalid start ID for the interval", collection.StreamID.Next)
}

func rangeEnd(c *commands.Call, i int) (collection.StreamID, error) {
	return rangeBound(c, i, math.MaxUint64, "ERR invalid end ID for the interval", collection.StreamID.Previous)
}

func rangeBound(c *commands.Call, i int, defaultSeq uint64, errText string, adjacent func(collection.StreamID) (collection.StreamID, bool)) (id collection.StreamID, err error) {
	b := c.Args[i]
	switch {
	case string(b) == "-":
		return id, nil
	case string(b) == "+":
		return collection.LastStreamID, nil
	case len(b) < 2 || b[0] != '(':
		return streamID(c, i, defaultSeq)
	}
	id, seq, ok := parseStreamID(b[1:], defaultSeq)
	if !ok || !seq {
		return id, c.Fail(errStreamID)
	}
	if id, ok = adjacent(id); !ok {
		return id, c.Fail(errText)
	}
	return id, nil
}

// trimOptions holds the trimming options of XADD and XTRIM.
type trimOptions struct {
	by          byte // 0 for no trimming, 'l' for MAXLEN, 'i' for MINID
	approximate bool
	maxLen      int64
	minID       collection.StreamID
	limit       int64 // maximum number of entries to remove; 0 means no limit
	policy      refPolicy
}

// defaultTrimLimit is the most entries that approximate trimming (~) removes if LIMIT is not given.
const defaultTrimLimit = 10000

// As in Redis, approximate trimming lets a stream exceed MAXLEN, here by a tenth and by at most 100
// entries. Finding the first entry costs more than adding one, so it is done once per batch.
const trimSlackDivisor, maxTrimSlack = 10, 100

// xaddArgs holds the parsed arguments of XADD.
type xaddArgs struct {
	trimOptions
	noMkStream bool // do not create the stream
	id         collection.StreamID
	hasID      bool // the client supplied the ID
	hasSeq     bool // the ID includes a sequence number
}

// parseAddOrTrimArgs parses the options of XADD and XTRIM. For XADD, i is the index of the ID.
func parseAddOrTrimArgs(c *commands.Call) (a xaddArgs, i int, err error) {
	add, limited := c.Cmd.Name == "xadd", false
	for i = 2; i < len(c.Args); i++ {
		more := len(c.Args) - 1 - i
		switch {
		case add && string(c.Args[i]) == "*":
			return a, i, checkTrimOptions(c, &a.trimOptions, limited)
		case (c.ArgIs(i, "maxlen") || c.ArgIs(i, "minid")) && more > 0:
			if a.by != 0 {
				return a, 0, c.Fail("ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
			}
			length := c.ArgIs(i, "maxlen")
			a.approximate = string(c.Args[i+1]) == "~"
			if more >= 2 && (a.approximate || string(c.Args[i+1]) == "=") {
				i++
			}
			i++
			if length {
				a.by = 'l'
				if a.maxLen, err = c.IntArg(i); err == nil && a.maxLen < 0 {
					err = c.Fail("ERR The MAXLEN argument must be >= 0.")
				}
			} else {
				a.by = 'i'
				a.minID, err = streamID(c, i, 0)
			}
			if err != nil {
				return a, 0, err
			}
		case c.ArgIs(i, "limit") && more > 0:
			i++
			if a.limit, err = c.IntArg(i); err != nil {
				return a, 0, err
			}
			if a.limit < 0 {
				return a, 0, c.Fail("ERR The LIMIT argument must be >= 0.")
			}
			limited = true
		case a.policy == noPolicy && policyArg(c, i) != noPolicy:
			a.policy = policyArg(c, i)
		case add && (c.ArgIs(i, "idmp") || c.ArgIs(i, "idmpauto")):
			return a, 0, c.Fail("ERR IDMP and IDMPAUTO are not supported: use REPLD.ONCE id ttl-ms XADD ... to add an entry at most once")
		case add && c.ArgIs(i, "nomkstream"):
			a.noMkStream = true
		case add:
			var ok bool
			if a.id, a.hasSeq, ok = parseStreamID(c.Args[i], 0); !ok {
				return a, 0, c.Fail(errStreamID)
			}
			a.hasID = true
			return a, i, checkTrimOptions(c, &a.trimOptions, limited)
		default:
			return a, 0, c.Fail(commands.SyntaxError)
		}
	}
	return a, i, checkTrimOptions(c, &a.trimOptions, limited)
}

func checkTrimOptions(c *commands.Call, t *trimOptions, limited bool) error {
	switch {
	case t.limit > 0 && t.by == 0:
		return c.Fail("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
	case t.by == 0 && c.Cmd.Name == "xtrim":
		return c.Fail("ERR syntax error, XTRIM must be called with a trimming strategy")
	// The source has replaced ~ by the exact threshold that it reached, and kept LIMIT.
	case c.Replay:
		t.limit = 0
	case limited && !t.approximate:
		return c.Fail("ERR syntax error, LIMIT cannot be used without the special ~ option")
	case !limited && t.approximate:
		t.limit = defaultTrimLimit
	}
	return nil
}

func (t *trimOptions) trim(s *collection.Stream) (int, error) {
	if t.by == 0 || t.approximate && t.by == 'l' && int64(s.Len())-t.maxLen < min(t.maxLen/trimSlackDivisor, maxTrimSlack) {
		return 0, nil
	}
	refs, err := openReferences(s, t.policy, nil)
	if err != nil {
		return 0, err
	}
	switch {
	case len(refs.groups) > 0: // each entry has to be checked
	case t.by == 'l':
		n := max(int64(s.Len())-t.maxLen, 0)
		if t.limit > 0 {
			n = min(n, t.limit)
		}
		return int(n), s.Trim(int(n))
	default:
		return s.TrimBefore(t.minID, int(t.limit))
	}
	before := s.Len()
	n, err := s.TrimWhile(func(id collection.StreamID) bool {
		if t.limit > 0 && int64(before-s.Len()) >= t.limit || refs.awaitsDelivery(id) {
			return false
		}
		return t.by == 'l' && int64(s.Len()) > t.maxLen || t.by == 'i' && id.Compare(t.minID) < 0
	}, refs.prepareRemoval)
	if err != nil {
		return 0, err
	}
	return n, refs.save()
}

func cmdXAdd(c *commands.Call) error {
	a, at, err := parseAddOrTrimArgs(c)
	if err != nil {
		return err
	}
	if n := len(c.Args) - at - 1; n < 2 || n%2 != 0 {
		return c.FailArity()
	}
	if a.hasID && a.hasSeq && a.id.IsZero() {
		return c.Fail("ERR The ID specified in XADD must be greater than 0-0")
	}
	s, err := c.OpenStream(c.Args[1])
	if err != nil {
		return err
	}
	if !s.Exists() && a.noMkStream {
		c.W.Null()
		return nil
	}
	id, ok := s.Last.Next()
	switch {
	case !ok:
		return c.Fail("ERR The stream has exhausted the last possible ID, unable to add more items")
	case a.hasID && (a.hasSeq || a.id.Ms != s.Last.Ms):
		id = a.id
	case !a.hasID && uint64(c.NowMs) > s.Last.Ms:
		id = collection.StreamID{Ms: uint64(c.NowMs)}
	}
	if id.Compare(s.Last) <= 0 || a.hasID && id.Ms != a.id.Ms {
		return c.Fail("ERR The ID specified in XADD is equal or smaller than the target stream top item")
	}
	if !s.Exists() {
		if err := s.Create(); err != nil {
			return err
		}
	}
	if err := s.Add(id, c.Args[at+1:]); err != nil {
		return err
	}
	if _, err := a.trim(s); err != nil {
		return err
	}
	replyID(c, id)
	return s.Save()
}

func replyID(c *commands.Call, id collection.StreamID) {
	var b [41]byte
	c.W.Bulk(id.AppendText(b[:0]))
}

func cmdXTrim(c *commands.Call) error {
	a, _, err := parseAddOrTrimArgs(c)
	if err != nil {
		return err
	}
	s, err := c.OpenStream(c.Args[1])
	if err != nil {
		return err
	}
	n, err := a.trim(s)
	if err != nil {
		return err
	}
	c.W.Int(int64(n))
	return s.Save()
}

func cmdXLen(c *commands.Call) error {
	s, err := c.OpenStream(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(s.Exists())
	c.W.Int(int64(s.Len()))
	return nil
}

func cmdXDel(c *commands.Call) error {
	s, err := c.OpenStream(c.Args[1])
	if err != nil {
		return err
	}
	if !s.Exists() {
		c.W.Int(0)
		return nil
	}
	ids, err := streamIDs(c, c.Args[2:])
	if err != nil {
		return err
	}
	n := int64(0)
	for _, id := range ids {
		ok, err := s.Delete(id)
		if err != nil {
			return err
		}
		if ok {
			n++
		}
	}
	c.W.Int(n)
	return s.Save()
}

// replyEntry writes the ID, fields and values of an entry.
func replyEntry(c *commands.Call, id collection.StreamID, entry []byte) {
	c.W.Array(2)
	replyID(c, id)
	collection.DecodeEntry(entry, c.W.Array, c.W.Bulk)
}

// replyEntries writes up to count entries of a range. A count of 0 means no limit.
func replyEntries(c *commands.Call, s *collection.Stream, from, to collection.StreamID, reverse bool, count int64) (n int, err error) {
	at := c.W.Len()
	err = s.Range(from, to, reverse, func(id collection.StreamID, entry []byte) bool {
		n++
		replyEntry(c, id, entry)
		return int64(n) != count && !c.W.Overflow()
	})
	c.W.InsertArray(at, n)
	return n, err
}

// cmdXRange implements XRANGE and XREVRANGE.
func cmdXRange(c *commands.Call) error {
	low, high, reverse := 2, 3, c.Cmd.Name == "xrevrange"
	if reverse {
		low, high = high, low
	}
	from, err := rangeStart(c, low)
	if err != nil {
		return err
	}
	to, err := rangeEnd(c, high)
	if err != nil {
		return err
	}
	count := int64(-1)
	for i := 4; i < len(c.Args); i++ {
		if !c.ArgIs(i, "count") || i+1 == len(c.Args) {
			return c.Fail(commands.SyntaxError)
		}
		i++
		if count, err = c.IntArg(i); err != nil {
			return err
		}
		count = max(count, 0)
	}
	s, err := c.OpenStream(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(s.Exists())
	if count == 0 && s.Exists() {
		c.W.NullArray()
		return nil
	}
	_, err = replyEntries(c, s, from, to, reverse, max(count, 0))
	return err
}

func cmdXSetID(c *commands.Call) error {
	id, err := streamID(c, 2, 0)
	if err != nil {
		return err
	}
	added, deleted := int64(-1), collection.StreamID{}
	for i := 3; i < len(c.Args); i += 2 {
		more := i+1 < len(c.Args)
		switch {
		case c.ArgIs(i, "entriesadded") && more:
			if added, err = c.IntArg(i + 1); err == nil && added < 0 {
				err = c.Fail("ERR entries_added must be positive")
			}
		case c.ArgIs(i, "maxdeletedid") && more:
			if deleted, err = streamID(c, i+1, 0); err == nil && id.Compare(deleted) < 0 {
				err = c.Fail("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
			}
		default:
			err = c.Fail(commands.SyntaxError)
		}
		if err != nil {
			return err
		}
	}
	s, err := c.OpenStream(c.Args[1])
	if err != nil {
		return err
	}
	last := collection.StreamID{}
	if err := s.Range(last, collection.LastStreamID, true, func(id collection.StreamID, _ []byte) bool { last = id; return false }); err != nil {
		return err
	}
	switch {
	case !s.Exists():
		return c.Fail(commands.ErrNoKey)
	case id.Compare(s.Deleted) < 0 && !c.Redis70Streams():
		return c.Fail("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
	case id.Compare(last) < 0:
		return c.Fail("ERR The ID specified in XSETID is smaller than the target stream top item")
	case added != -1 && int64(s.Len()) > added:
		return c.Fail("ERR The entries_added specified in XSETID is smaller than the target stream length")
	}
	s.Last = id
	if added != -1 {
		s.Added = uint64(added)
	}
	if !deleted.IsZero() {
		s.Deleted = deleted
	}
	s.Touch()
	c.W.OK()
	return s.Save()
}
