package collection

import (
	"bytes"
	"encoding/binary"
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// Group is a consumer group of a stream. It tracks the last delivered entry and the entries that
// are delivered but not acknowledged. Its rows have their own ID, so it can be removed in constant
// time however many entries are pending.
type Group struct {
	Name    []byte
	Last    StreamID // last delivered entry
	Read    int64    // entries read so far; -1 if that is not known
	Pending int

	s           *Stream
	id          kv.ID
	lowest      StreamID // lower bound on the IDs of pending entries
	lowestStale bool
	next        uint32 // number of the next consumer
	changed     bool
	consumers   map[uint32]*Consumer
	name        []byte // scratch
}

// Consumer is a member of a consumer group.
type Consumer struct {
	Name []byte
	Seen int64 // time of its last attempt to read or claim, in Unix milliseconds
	// Active is the time at which an entry last became pending for it, or -1 if none has.
	// ConsumerByNumber does not load it.
	Active  int64
	Pending int

	number    uint32
	nameValue []byte // the stored value of its name row; nil if that was not read
	changed   bool
}

// PendingEntry is an entry that was delivered to a consumer but not yet acknowledged.
type PendingEntry struct {
	ID          StreamID
	Consumer    uint32 // see Group.ConsumerByNumber
	DeliveredAt int64  // time of the last delivery in Unix milliseconds
	Deliveries  uint64 // number of deliveries
}

func groupRow(name []byte) []byte { return append([]byte{layout.NameGroup}, name...) }

// Group returns the consumer group with the given name, or nil if there is none.
func (s *Stream) Group(name []byte) (*Group, error) {
	if s.id == 0 {
		return nil, nil
	}
	value, ok, err := s.rows.Row(s.id, groupRow(name))
	if !ok || err != nil {
		return nil, err
	}
	return s.decodeGroup(name, value)
}

func (s *Stream) decodeGroup(name, value []byte) (*Group, error) {
	g := &Group{Name: bytes.Clone(name), s: s}
	id, b, ok := layout.SplitID(value)
	if !ok || len(b) < 2*streamIDLen+3 {
		return nil, errBadMeta
	}
	g.id, g.Last, g.lowest = id, streamIDOf(b), streamIDOf(b[streamIDLen:])
	b = b[2*streamIDLen:]
	var numbers [3]uint64
	for i := range numbers {
		v, size := binary.Uvarint(b)
		if size <= 0 {
			return nil, errBadMeta
		}
		numbers[i], b = v, b[size:]
	}
	g.Read, g.Pending, g.next = int64(numbers[0])-1, int(numbers[1]), uint32(numbers[2])
	return g, nil
}

// NewGroup creates a consumer group. The name must not be in use.
func (s *Stream) NewGroup(name []byte) (*Group, error) {
	if len(name) > MaxName {
		return nil, ErrTooLong
	}
	id, err := s.txn.NewID()
	if err != nil {
		return nil, err
	}
	g := &Group{Name: bytes.Clone(name), s: s, id: id, changed: true}
	return g, s.txn.SetRow(s.key, id, []byte{layout.NameStream}, s.id.Append(nil))
}

// Groups calls fn for each consumer group, in the order of their names.
func (s *Stream) Groups(fn func(*Group) error) error {
	if s.id == 0 {
		return nil
	}
	var list []*Group
	it := s.rows.ScanRows(s.id, []byte{layout.NameGroup}, []byte{layout.NameGroup + 1}, false)
	var err error
	for err == nil && it.Next() {
		var g *Group
		g, err = s.decodeGroup(it.Name()[1:], it.Value())
		list = append(list, g)
	}
	if closed := it.Close(); err == nil {
		err = closed
	}
	for i := 0; err == nil && i < len(list); i++ {
		err = fn(list[i])
	}
	return err
}

// Remove removes the group and its pending entries.
func (g *Group) Remove() error {
	if err := g.s.deleteRow(groupRow(g.Name)); err != nil {
		return err
	}
	return g.s.txn.MarkGarbage(g.id)
}

// Save writes the changes to the group and its consumers.
func (g *Group) Save() error {
	for _, c := range g.consumers {
		if c.changed {
			if err := g.setRow(g.consumerRow(c.number), c.encode()); err != nil {
				return err
			}
			if err := g.saveNameRow(c); err != nil {
				return err
			}
			c.changed = false
		}
	}
	if !g.changed {
		return nil
	}
	if g.lowestStale && g.Pending > 0 {
		if err := g.EachPending(nil, StreamID{}, LastStreamID, func(p PendingEntry) bool { g.lowest = p.ID; return false }); err != nil {
			return err
		}
	}
	g.changed, g.lowestStale = false, false
	b := make([]byte, 0, 80) // on the stack
	b = g.lowest.appendToRowName(g.Last.appendToRowName(g.id.Append(b)))
	for _, v := range [...]uint64{uint64(g.Read + 1), uint64(g.Pending), uint64(g.next)} {
		b = binary.AppendUvarint(b, v)
	}
	return g.s.setRow(groupRow(g.Name), b)
}

// SetLastDelivered sets the last delivered entry and the number of entries read, which is -1 if
// unknown.
func (g *Group) SetLastDelivered(last StreamID, read int64) {
	g.Last, g.Read, g.changed = last, read, true
}

func (g *Group) setRow(name, value []byte) error { return g.s.txn.SetRow(g.s.key, g.id, name, value) }
func (g *Group) deleteRow(name []byte) error     { return g.s.txn.DeleteRow(g.s.key, g.id, name) }

func consumerNameRow(name []byte) []byte { return append([]byte{layout.NameConsumer}, name...) }

// consumerRow returns the row name of the consumer with the given number.
func (g *Group) consumerRow(number uint32) []byte {
	g.name = binary.BigEndian.AppendUint32(append(g.name[:0], layout.NameDelivered), number)
	return g.name
}

func (c *Consumer) encode() []byte {
	b := binary.AppendUvarint(nil, uint64(c.Seen))
	return append(binary.AppendUvarint(b, uint64(c.Pending)), c.Name...)
}

// ConsumerByNumber returns the consumer with the given number.
func (g *Group) ConsumerByNumber(number uint32) (*Consumer, error) {
	if c := g.consumers[number]; c != nil {
		return c, nil
	}
	b, ok, err := g.s.rows.Row(g.id, g.consumerRow(number))
	if err != nil {
		return nil, err
	}
	seen, n := binary.Uvarint(b)
	if !ok || n <= 0 {
		return nil, errBadMeta
	}
	pending, m := binary.Uvarint(b[n:])
	if m <= 0 {
		return nil, errBadMeta
	}
	return g.cacheConsumer(&Consumer{Name: bytes.Clone(b[n+m:]), Seen: int64(seen), Pending: int(pending), number: number}), nil
}

func (g *Group) cacheConsumer(c *Consumer) *Consumer {
	if g.consumers == nil {
		g.consumers = map[uint32]*Consumer{}
	}
	g.consumers[c.number] = c
	return c
}

// Consumer returns the consumer with the given name, or nil if there is none.
func (g *Group) Consumer(name []byte) (*Consumer, error) {
	b, ok, err := g.s.rows.Row(g.id, consumerNameRow(name))
	if !ok || err != nil {
		return nil, err
	}
	return g.decodeConsumer(b)
}

func (g *Group) decodeConsumer(b []byte) (*Consumer, error) {
	number, n := binary.Uvarint(b)
	if n <= 0 {
		return nil, errBadMeta
	}
	b = bytes.Clone(b) // the next read invalidates it
	c, err := g.ConsumerByNumber(uint32(number))
	if err != nil || c.nameValue != nil {
		return c, err
	}
	c.nameValue, c.Active = b, c.Seen
	if active, m := binary.Uvarint(b[n:]); m > 0 {
		c.Active = int64(active) - 1
	}
	return c, nil
}

// saveNameRow writes the name row of a consumer if it has changed. The row holds the consumer's
// number, followed by Active+1 unless Active equals Seen, so a busy consumer does not rewrite it.
// Older releases read only the number.
func (g *Group) saveNameRow(c *Consumer) error {
	if c.nameValue == nil {
		return nil
	}
	b := binary.AppendUvarint(nil, uint64(c.number))
	if c.Active != c.Seen {
		b = binary.AppendUvarint(b, uint64(c.Active+1))
	}
	if bytes.Equal(b, c.nameValue) {
		return nil
	}
	c.nameValue = b
	return g.setRow(consumerNameRow(c.Name), b)
}

// NewConsumer creates a consumer. The name must not be in use.
func (g *Group) NewConsumer(name []byte, now int64) (*Consumer, error) {
	if len(name) > MaxName {
		return nil, ErrTooLong
	}
	c := g.cacheConsumer(&Consumer{Name: bytes.Clone(name), Seen: now, Active: -1, nameValue: []byte{}, number: g.next, changed: true})
	g.next++
	g.changed = true
	return c, g.saveNameRow(c)
}

// seenWriteInterval is the minimum time, in milliseconds, between writes that only update
// Consumer.Seen.
const seenWriteInterval = 1000

// MarkActive records that an entry became pending for the consumer at now.
func (c *Consumer) MarkActive(now int64) { c.Seen, c.Active, c.changed = now, now, true }

// MarkSeen records an attempt of the consumer to read or claim at now.
func (c *Consumer) MarkSeen(now int64) {
	if now-c.Seen >= seenWriteInterval || c.changed {
		c.Seen, c.changed = now, true
	}
}

// Consumers calls fn for each consumer, in the order of their names.
func (g *Group) Consumers(fn func(*Consumer) error) error {
	var numbers [][]byte
	it := g.s.rows.ScanRows(g.id, []byte{layout.NameConsumer}, []byte{layout.NameConsumer + 1}, false)
	for it.Next() {
		numbers = append(numbers, slices.Clone(it.Value()))
	}
	err := it.Close()
	for i := 0; err == nil && i < len(numbers); i++ {
		var c *Consumer
		if c, err = g.decodeConsumer(numbers[i]); err == nil {
			err = fn(c)
		}
	}
	return err
}

// RemoveConsumer removes a consumer and its pending entries.
func (g *Group) RemoveConsumer(c *Consumer) error {
	var ids []StreamID
	if err := g.EachPending(c, StreamID{}, LastStreamID, func(p PendingEntry) bool { ids = append(ids, p.ID); return true }); err != nil {
		return err
	}
	for _, id := range ids {
		if _, err := g.Ack(id); err != nil {
			return err
		}
	}
	delete(g.consumers, c.number)
	if err := g.deleteRow(g.consumerRow(c.number)); err != nil {
		return err
	}
	return g.deleteRow(consumerNameRow(c.Name))
}

func (g *Group) pendingRow(id StreamID) []byte {
	g.name = id.appendToRowName(append(g.name[:0], layout.NamePending))
	return g.name
}

func (g *Group) deliveredRow(number uint32, id StreamID) []byte {
	g.name = id.appendToRowName(g.consumerRow(number))
	return g.name
}

func decodePendingEntry(id StreamID, b []byte) PendingEntry {
	number, n := binary.Uvarint(b)
	at, m := binary.Uvarint(b[max(n, 0):])
	times, _ := binary.Uvarint(b[max(n+m, 0):])
	return PendingEntry{id, uint32(number), int64(at), times}
}

// LookupPending returns the pending entry with the given ID, if there is one.
func (g *Group) LookupPending(id StreamID) (p PendingEntry, ok bool, err error) {
	if g.Pending == 0 {
		return p, false, nil
	}
	b, ok, err := g.s.rows.Row(g.id, g.pendingRow(id))
	if !ok || err != nil {
		return p, false, err
	}
	return decodePendingEntry(id, b), true, nil
}

// EachPending calls fn for the pending entries in [from, to] until it returns false. If c is not
// nil, it visits only that consumer's entries.
func (g *Group) EachPending(c *Consumer, from, to StreamID, fn func(PendingEntry) bool) error {
	if from.Compare(g.lowest) < 0 {
		from = g.lowest // start after the tombstones of acknowledged entries
	}
	if g.Pending == 0 || from.Compare(to) > 0 {
		return nil
	}
	if c == nil {
		return g.s.eachID(g.id, []byte{layout.NamePending}, from, to, false, func(id StreamID, value []byte) bool { return fn(decodePendingEntry(id, value)) })
	}
	var inner error
	err := g.s.eachID(g.id, slices.Clone(g.consumerRow(c.number)), from, to, false, func(id StreamID, _ []byte) bool {
		p, ok, err := g.LookupPending(id)
		if err != nil || !ok {
			if inner = err; err == nil {
				inner = errBadMeta
			}
			return false
		}
		return fn(p)
	})
	if inner != nil {
		return inner
	}
	return err
}

// AssignPending makes p pending for c, taking it from its previous consumer if there is one.
// p.Consumer is ignored.
func (g *Group) AssignPending(c *Consumer, p PendingEntry) error {
	was, ok, err := g.LookupPending(p.ID)
	if err != nil {
		return err
	}
	if !ok || was.Consumer != c.number {
		if ok {
			if err := g.unassignPending(was); err != nil {
				return err
			}
		} else {
			if g.Pending == 0 || p.ID.Compare(g.lowest) < 0 {
				g.lowest, g.lowestStale = p.ID, false
			}
			g.Pending++
			g.changed = true
		}
		c.Pending++
		c.changed = true
		if err := g.setRow(g.deliveredRow(c.number, p.ID), nil); err != nil {
			return err
		}
	}
	b := binary.AppendUvarint(make([]byte, 0, 3*binary.MaxVarintLen64), uint64(c.number))
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(p.DeliveredAt)), p.Deliveries)
	return g.setRow(g.pendingRow(p.ID), b)
}

// unassignPending removes a pending entry from its consumer.
func (g *Group) unassignPending(p PendingEntry) error {
	c, err := g.ConsumerByNumber(p.Consumer)
	if err != nil {
		return err
	}
	c.Pending--
	c.changed = true
	return g.deleteRow(g.deliveredRow(p.Consumer, p.ID))
}

// Ack removes an entry from the pending list and reports whether it was pending.
func (g *Group) Ack(id StreamID) (bool, error) {
	p, ok, err := g.LookupPending(id)
	if !ok || err != nil {
		return false, err
	}
	if err := g.unassignPending(p); err != nil {
		return false, err
	}
	g.Pending--
	g.changed = true
	g.lowestStale = g.lowestStale || id == g.lowest
	return true, g.deleteRow(g.pendingRow(id))
}

// CopyGroups copies the consumer groups of the stream with the given id to the stream at key, whose
// ID is to.
func CopyGroups(t *kv.Txn, from kv.RowReader, key []byte, id, to kv.ID) error {
	it := from.ScanRows(id, []byte{layout.NameGroup}, []byte{layout.NameGroup + 1}, false)
	var err error
	for err == nil && it.Next() {
		group, rest, ok := layout.SplitID(it.Value())
		if !ok {
			err = errBadMeta
			break
		}
		var copied kv.ID
		if copied, err = t.NewID(); err == nil {
			err = t.SetRow(key, to, it.Name(), append(copied.Append(nil), rest...))
		}
		if err == nil {
			err = CopyRows(t, from, key, group, copied, to.Append(nil))
		}
	}
	if closed := it.Close(); err == nil {
		err = closed
	}
	return err
}

// CopyRows copies the rows of one ID to another, except consumer groups. owner is the value of the
// new owner row.
func CopyRows(t *kv.Txn, from kv.RowReader, key []byte, id, to kv.ID, owner []byte) error {
	it := from.ScanRows(id, nil, []byte{0xff}, false)
	var err error
	for err == nil && it.Next() {
		name, value := it.Name(), it.Value()
		switch name[0] {
		case layout.NameGroup:
			continue
		case layout.NameOwner, layout.NameStream:
			value = owner
		}
		err = t.SetRow(key, to, name, value)
	}
	if closed := it.Close(); err == nil {
		err = closed
	}
	return err
}

// PendingBounds returns the first and last pending entry. At least one entry must be pending.
func (g *Group) PendingBounds() (first, last StreamID, err error) {
	for _, end := range [...]struct {
		id      *StreamID
		reverse bool
	}{{&first, false}, {&last, true}} {
		if err == nil {
			err = g.s.eachID(g.id, []byte{layout.NamePending}, g.lowest, LastStreamID, end.reverse, func(id StreamID, _ []byte) bool { *end.id = id; return false })
		}
	}
	return first, last, err
}
