package rdbconv

import (
	"errors"
	"math"
	"slices"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/rdb"
	"repld/internal/redis/resp"
)

// Commands returns DUMP and RESTORE.
func Commands() []*commands.Command {
	return commands.WithDocGroup("generic", []*commands.Command{
		{Name: "dump", Arity: 2, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Tips: "nondeterministic_output", Since: "2.6.0", Doc: "Returns the value of a key in the RDB format.", Do: asHandler(cmdDump)},
		{Name: "restore", Arity: -4, Flags: commands.Write | commands.DenyOOM | commands.Dangerous, Keys: commands.Key1, Specs: "OW update", Since: "2.6.0", Doc: "Creates a key from a DUMP payload of repld or Redis.", Do: asHandler(cmdRestore)},
	})
}

// call extends commands.Call with a reusable collection of each type.
type call struct {
	*commands.Call
	hash     collection.Hash
	set      collection.Set
	list     collection.List
	zset     collection.ZSet
	stream   collection.Stream
	deferKey func(db int, key []byte) // see Save
}

func asHandler(do func(*call) error) func(*commands.Call) error {
	return func(c *commands.Call) error { return do(&call{Call: c}) }
}

func cmdDump(c *call) error {
	key := c.Args[1]
	e, ok, err := c.View.Get(key)
	if err != nil {
		return err
	}
	if c.CountHitOrMiss(ok); !ok {
		c.W.Null()
		return nil
	}
	c.MultiRow = c.MultiRow || e.Rows != 0
	o, err := c.dumpValue(key, e)
	if err != nil || c.W.Overflow() {
		return err
	}
	if o.Type == rdb.Hash && len(o.Items) == 0 { // all fields have expired
		c.W.Null()
		return nil
	}
	c.W.Bulk(rdb.Encode(o))
	return nil
}

// dumpValue reads the whole value of a key into an rdb.Object.
func (c *call) dumpValue(key []byte, e kv.Entry) (*rdb.Object, error) {
	o := &rdb.Object{}
	add := func(items ...[]byte) bool {
		for _, item := range items {
			if !c.mayDump(item) {
				return false
			}
			o.Items = append(o.Items, slices.Clone(item))
		}
		return true
	}
	switch e.Type {
	case kv.TypeList:
		o.Type = rdb.List
		if err := c.list.Open(c.View, key, e, true); err != nil {
			return nil, err
		}
		return o, c.list.Each(0, false, func(_ collection.ListPos, element []byte) bool { return add(element) })
	case kv.TypeSet:
		o.Type = rdb.Set
		if err := c.set.Open(c.View, key, e, true); err != nil {
			return nil, err
		}
		return o, c.set.Each(func(member []byte) bool { return add(member) })
	case kv.TypeHash:
		o.Type = rdb.Hash
		if err := c.hash.Open(c.View, key, e, true); err != nil {
			return nil, err
		}
		return o, c.hash.EachWithExpiry(func(field, value []byte, expireAt int64) bool {
			o.FieldExpiries = append(o.FieldExpiries, expireAt)
			return add(field, value)
		})
	case kv.TypeZSet:
		o.Type = rdb.ZSet
		if err := c.zset.Open(c.View, key, e, true); err != nil {
			return nil, err
		}
		return o, c.zset.All(func(e collection.ScoredMember) bool {
			o.Scores = append(o.Scores, e.Score)
			return add(e.Member)
		})
	case kv.TypeStream:
		o.Type = rdb.StreamType
		if err := c.stream.Open(c.View, key, e, true); err != nil {
			return nil, err
		}
		var err error
		o.Stream, err = c.dumpStream(&c.stream)
		return o, err
	case kv.TypeString:
		o.Text = e.Value
		return o, c.Reserve(len(o.Text))
	case kv.TypeModule:
		if err := c.Reserve(2 * kv.ValueLen(e)); err != nil { // the value and its payload
			return nil, err
		}
		return ModuleObject(c.View, e)
	default:
		return nil, errUnknownType
	}
}

// mayDump asks for the memory of an element's copy, and of its encoding in a buffer that grows.
func (c *call) mayDump(element []byte) bool {
	return c.MayKeep(element) && c.Reserve(2*len(element)) == nil
}

func (c *call) dumpStream(s *collection.Stream) (*rdb.Stream, error) {
	var entries []rdb.Entry
	if err := s.Range(collection.StreamID{}, collection.LastStreamID, false, func(id collection.StreamID, entry []byte) bool {
		if !c.mayDump(entry) {
			return false
		}
		entries = append(entries, dumpEntry(id, entry))
		return true
	}); err != nil || c.W.Overflow() {
		return nil, err
	}
	out, err := dumpGroups(s)
	if err == nil {
		out.Entries = entries
	}
	return out, err
}

// dumpGroups returns the metadata and consumer groups of a stream, without its entries.
func dumpGroups(s *collection.Stream) (*rdb.Stream, error) {
	out := &rdb.Stream{Last: s.Last, First: s.First, Deleted: s.Deleted, Added: s.Added}
	return out, s.Groups(func(g *collection.Group) error {
		to := rdb.Group{Name: g.Name, Last: g.Last, Read: g.Read}
		indexes := map[string]uint32{}
		if err := g.Consumers(func(consumer *collection.Consumer) error {
			indexes[string(consumer.Name)] = uint32(len(to.Consumers))
			to.Consumers = append(to.Consumers, rdb.Consumer{Name: consumer.Name, Seen: consumer.Seen})
			return nil
		}); err != nil {
			return err
		}
		if err := g.EachPending(nil, collection.StreamID{}, collection.LastStreamID, func(p collection.PendingEntry) bool {
			to.Pending = append(to.Pending, p)
			return true
		}); err != nil {
			return err
		}
		for i, p := range to.Pending {
			owner, err := g.ConsumerByNumber(p.Consumer)
			if err != nil {
				return err
			}
			to.Pending[i].Consumer = indexes[string(owner.Name)]
		}
		out.Groups = append(out.Groups, to)
		return nil
	})
}

// errBadData aborts a RESTORE and discards its writes.
var errBadData = resp.Errorf("ERR", "Bad data format")

// restoreArgs holds the options of RESTORE.
type restoreArgs struct{ replace, absolute bool }

func (c *call) restoreOptions() (o restoreArgs, err error) {
	idle, frequency := false, false
	for i := 4; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch {
		case c.ArgIs(i, "replace"):
			o.replace = true
		case c.ArgIs(i, "absttl"):
			o.absolute = true
		case c.ArgIs(i, "idletime") && more && !frequency:
			// IDLETIME and FREQ are validated but ignored, because access times are not stored.
			i++
			idle = true
			if v, err := c.IntArg(i); err != nil {
				return o, err
			} else if v < 0 {
				return o, c.Fail("ERR Invalid IDLETIME value, must be >= 0")
			}
		case c.ArgIs(i, "freq") && more && !idle:
			i++
			frequency = true
			if v, err := c.IntArg(i); err != nil {
				return o, err
			} else if v < 0 || v > 255 {
				return o, c.Fail("ERR Invalid FREQ value, must be >= 0 and <= 255")
			}
		default:
			return o, c.Fail(commands.SyntaxError)
		}
	}
	return o, nil
}

func cmdRestore(c *call) error {
	o, err := c.restoreOptions()
	if err != nil {
		return err
	}
	key := c.Args[1]
	if !o.replace {
		taken, err := c.View.Exists(key)
		if err != nil {
			return err
		}
		if taken {
			return c.Fail("BUSYKEY Target key name already exists.")
		}
	}
	ttl, err := c.IntArg(2)
	if err != nil {
		return err
	}
	if ttl < 0 {
		return c.Fail("ERR Invalid TTL value, must be >= 0")
	}
	value, err := rdb.DecodeWithin(c.Args[3], c.Reserve)
	_, unknown := errors.AsType[*rdb.EncodingError](err)
	switch {
	case c.W.Overflow():
		return err
	case errors.Is(err, rdb.ErrChecksum):
		return c.Fail("ERR DUMP payload version or checksum are wrong")
	case unknown:
		return resp.Errorf("ERR", "Bad data format: %v", err)
	case err != nil || value.Type != rdb.String && value.Type != rdb.StreamType && value.Type != rdb.Module && len(value.Items) == 0:
		return errBadData
	}
	if _, err := c.Txn.Delete(key); err != nil {
		return err
	}
	if ttl > 0 && !o.absolute {
		ttl += c.NowMs
	}
	c.W.OK()
	if ttl > 0 && c.HasPassed(ttl) {
		return nil
	}
	return c.restore(&rdb.Part{Key: key, Object: value, ExpireAt: ttl, First: true, Last: true})
}

// restore stores a value, or the next part of one, at its key. Invalid data returns an error, which
// discards the whole record.
func (c *call) restore(p *rdb.Part) error {
	key, o := p.Key, p.Object
	var had kv.Entry
	if !p.First {
		var err error
		if had, _, err = c.Txn.Get(key); err != nil {
			return err
		}
	}
	if err := c.restoreValue(p, had); err != nil || o.Type == rdb.String || p.ExpireAt == 0 || !p.Last {
		return err
	}
	_, err := c.Txn.SetExpire(key, p.ExpireAt)
	return err
}

func (c *call) restoreValue(p *rdb.Part, had kv.Entry) error {
	key, o := p.Key, p.Object
	var target commands.Collection
	var add func(i int) (bool, error)
	step := 1
	switch o.Type {
	case rdb.String:
		return c.Txn.Set(key, o.Text, p.ExpireAt)
	case rdb.Module:
		return c.restoreModuleValue(p)
	case rdb.StreamType:
		return c.restoreStream(p, had)
	case rdb.List:
		target, add = &c.list, func(i int) (bool, error) { return true, c.list.Push(o.Items[i], false) }
	case rdb.Set:
		target, add = &c.set, func(i int) (bool, error) { return c.set.Add(o.Items[i]) }
	case rdb.Hash:
		target, add, step = &c.hash, func(i int) (bool, error) { return c.hash.SetWithExpiry(o.Items[i], o.Items[i+1], o.FieldExpiry(i/2)) }, 2
	case rdb.ZSet:
		target, add = &c.zset, func(i int) (bool, error) {
			_, had, err := c.zset.Score(o.Items[i])
			if had || err != nil || math.IsNaN(o.Scores[i]) {
				return false, err
			}
			return true, c.zset.Set(collection.ScoredMember{Member: o.Items[i], Score: o.Scores[i]}, 0, false)
		}
	}
	if err := target.Open(c.Txn, key, had, !p.First); err != nil {
		return err
	}
	for i := 0; i < len(o.Items); i += step {
		if fresh, err := add(i); err != nil {
			return err
		} else if !fresh {
			return errBadData
		}
	}
	return target.Save()
}

func (c *call) restoreStream(p *rdb.Part, had kv.Entry) error {
	s, o := &c.stream, p.Stream
	if err := s.Open(c.Txn, p.Key, had, !p.First); err != nil {
		return err
	}
	if p.First {
		if err := s.Create(); err != nil {
			return err
		}
	}
	for _, e := range o.Entries {
		if e.ID.Compare(s.Last) <= 0 || len(e.Fields) == 0 {
			return errBadData
		}
		if err := s.Add(e.ID, e.Fields); err != nil {
			return err
		}
	}
	if !p.Last {
		return s.Save()
	}
	if o.Last.Compare(s.Last) < 0 {
		return errBadData
	}
	s.Last, s.Deleted, s.Added = o.Last, o.Deleted, o.Added
	s.Touch()
	for _, from := range o.Groups {
		if o.PreRedis7 {
			from.Read = s.EntriesAddedThrough(from.Last)
		}
		g, err := s.Group(from.Name)
		if g != nil {
			return errBadData
		}
		if err == nil {
			g, err = s.NewGroup(from.Name)
		}
		if err == nil {
			err = restoreGroup(g, &from)
		}
		if err != nil {
			return err
		}
	}
	return s.Save()
}

func restoreGroup(g *collection.Group, from *rdb.Group) error {
	g.SetLastDelivered(from.Last, from.Read)
	consumers := make([]*collection.Consumer, len(from.Consumers))
	for i, f := range from.Consumers {
		var err error
		if consumers[i], err = g.NewConsumer(f.Name, max(f.Seen, 0)); err != nil {
			return err
		}
		consumers[i].Active = max(f.Active, -1)
	}
	for _, p := range from.Pending {
		if err := g.AssignPending(consumers[p.Consumer], p); err != nil {
			return err
		}
	}
	return g.Save()
}
