package collection

import (
	"bytes"
	"errors"
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// groupChange describes the changes to a consumer group.
type groupChange struct {
	*Group
	created        bool
	added, removed [][]byte // consumers
	delivered      []PendingEntry
	acked          []StreamID
}

// patchStream patches a stream. before is zero if the stream did not exist.
//
// Redis can make only an existing entry pending. An entry that is pending but deleted is therefore
// added as a placeholder, claimed, and deleted again at the end.
func (p *Patch) patchStream(before, now kv.Entry) error {
	var was, is Stream
	if err := errors.Join(was.Open(p.Before, p.key, before, before.Type != 0), is.Open(p.After, p.key, now, true)); err != nil {
		return err
	}
	groups, removed, err := p.groupChanges(&was, &is)
	if err != nil {
		return err
	}
	placeholders, err := placeholderIDs(groups, &was, &is)
	if err != nil {
		return err
	}
	gone, err := p.deletedEntries(&was, &is)
	if err != nil {
		return err
	}

	if !was.Exists() && is.n == 0 && len(placeholders) == 0 {
		// Redis has no command that just creates an empty stream.
		p.send("XADD", []byte("MAXLEN"), formatInt(0), []byte("0-1"), nil, nil)
	}
	if err := p.sendNewEntries(was.Last, &is, placeholders); err != nil {
		return err
	}
	for _, name := range removed {
		p.sendXGroup("DESTROY", name)
	}
	for _, g := range groups {
		if err := p.patchConsumerGroup(g); err != nil {
			return err
		}
	}
	p.dropEntries(&is, append(gone, placeholders...))
	p.sendXSetID(&is)
	// This comes last, because Redis limits ENTRIESREAD to the entries added.
	for _, g := range groups {
		p.sendXGroup("SETID", g.Name, g.Last.AppendText(nil), []byte("ENTRIESREAD"), formatInt(g.Read))
	}
	return nil
}

// sendXSetID sends the stream's last ID, highest deleted ID and count of added entries. If XSETID
// has moved the last ID below the highest deleted one, this takes two commands.
func (p *Patch) sendXSetID(is *Stream) {
	highest := slices.MaxFunc([]StreamID{is.Last, is.Deleted}, StreamID.Compare)
	p.send("XSETID", highest.AppendText(nil), []byte("ENTRIESADDED"), formatInt(is.Added), []byte("MAXDELETEDID"), is.Deleted.AppendText(nil))
	if highest != is.Last {
		p.send("XSETID", is.Last.AppendText(nil))
	}
}

// groupChanges returns the groups that are new or changed, and the names of those that are gone.
func (p *Patch) groupChanges(was, is *Stream) (changed []groupChange, removed [][]byte, err error) {
	had := map[kv.ID]*Group{}
	if err := was.Groups(func(g *Group) error { had[g.id] = g; return nil }); err != nil {
		return nil, nil, err
	}
	err = is.Groups(func(g *Group) (err error) {
		old, c := had[g.id], groupChange{Group: g}
		delete(had, g.id)
		switch {
		case old == nil:
			err = c.collectAll()
		case len(p.Changed[g.id]) == 0 && old.Last == g.Last && old.Read == g.Read:
			return nil
		default:
			err = c.collectChanged(p.Changed)
		}
		changed = append(changed, c)
		return err
	})
	for _, g := range had {
		removed = append(removed, g.Name)
	}
	slices.SortFunc(removed, bytes.Compare) // the same states give the same commands
	return changed, removed, err
}

func (c *groupChange) collectAll() error {
	c.created = true
	return errors.Join(
		c.Consumers(func(one *Consumer) error { c.added = append(c.added, one.Name); return nil }),
		c.EachPending(nil, StreamID{}, LastStreamID, func(p PendingEntry) bool { c.delivered = append(c.delivered, p); return true }))
}

func (c *groupChange) collectChanged(touched ChangedRows) error {
	for _, name := range touched.ofKind(c.id, layout.NameConsumer) {
		switch one, err := c.Consumer(name[1:]); {
		case err != nil:
			return err
		case one == nil:
			c.removed = append(c.removed, name[1:])
		default:
			c.added = append(c.added, name[1:])
		}
	}
	for _, name := range touched.ofKind(c.id, layout.NamePending) {
		switch p, pending, err := c.LookupPending(streamIDOf(name[1:])); {
		case err != nil:
			return err
		case pending:
			c.delivered = append(c.delivered, p)
		default:
			c.acked = append(c.acked, streamIDOf(name[1:]))
		}
	}
	return nil
}

// placeholderIDs returns the sorted IDs of entries that must become pending but exist in neither
// state.
func placeholderIDs(groups []groupChange, was, is *Stream) (placeholders []StreamID, err error) {
	for _, g := range groups {
		for _, p := range g.delivered {
			_, had, err1 := was.Entry(p.ID)
			_, has, err2 := is.Entry(p.ID)
			switch err := errors.Join(err1, err2); {
			case err != nil:
				return nil, err
			case had || has:
			case was.Exists() && p.ID.Compare(was.Last) <= 0:
				return nil, errNeedsRewrite
			default:
				placeholders = append(placeholders, p.ID)
			}
		}
	}
	slices.SortFunc(placeholders, StreamID.Compare)
	return slices.Compact(placeholders), nil
}

// deletedEntries returns the entries of the earlier state that are missing from the later one.
func (p *Patch) deletedEntries(was, is *Stream) (gone []StreamID, err error) {
	if is.Last.Compare(was.Last) < 0 {
		return nil, errNeedsRewrite
	}
	if len(p.Changed.ofKind(is.id, layout.NameRemoved)) > 0 {
		gone = append(gone, beforeFirst)
	}
	for _, name := range p.Changed.ofKind(was.id, layout.NameEntry) {
		id := streamIDOf(name[1:])
		if id.Compare(was.Last) > 0 {
			break
		}
		switch _, has, err := is.Entry(id); {
		case err != nil:
			return nil, err
		case has: // added again after XSETID lowered the last ID
			return nil, errNeedsRewrite
		}
		gone = append(gone, id)
	}
	return gone, nil
}

// sendNewEntries sends the entries after the given ID, merged in order with the placeholders.
func (p *Patch) sendNewEntries(after StreamID, is *Stream, placeholders []StreamID) error {
	from, ok := after.Next()
	if !ok {
		return nil
	}
	addPlaceholders := func(until StreamID) {
		for ; len(placeholders) > 0 && placeholders[0].Compare(until) <= 0; placeholders = placeholders[1:] {
			p.send("XADD", placeholders[0].AppendText(nil), nil, nil)
		}
	}
	defer addPlaceholders(LastStreamID)
	return is.Range(from, LastStreamID, false, func(id StreamID, entry []byte) bool {
		addPlaceholders(id)
		words := [][]byte{id.AppendText(nil)}
		DecodeEntry(entry, func(int) {}, func(t []byte) { words = append(words, t) })
		return p.send("XADD", words...)
	})
}

// beforeFirst stands for any number of entries before the first remaining one.
var beforeFirst StreamID

// dropEntries removes entries. It trims those before the first remaining entry, because XDEL would
// raise the highest deleted ID, and deletes the others.
func (p *Patch) dropEntries(is *Stream, ids []StreamID) {
	switch {
	case len(ids) == 0:
	case is.n == 0:
		p.send("XTRIM", []byte("MAXLEN"), formatInt(0))
	default:
		p.send("XTRIM", []byte("MINID"), is.First.AppendText(nil))
		for _, id := range ids {
			if id.Compare(is.First) > 0 {
				p.sendBatched("XDEL", id.AppendText(nil))
			}
		}
	}
}

func (p *Patch) patchConsumerGroup(g groupChange) error {
	if g.created {
		p.sendXGroup("CREATE", g.Name, formatInt(0))
	}
	for _, name := range g.removed {
		p.sendXGroup("DELCONSUMER", g.Name, name)
	}
	for _, name := range g.added {
		p.sendXGroup("CREATECONSUMER", g.Name, name)
	}
	for _, id := range g.acked {
		p.send("XACK", g.Name, id.AppendText(nil))
	}
	for _, e := range g.delivered {
		owner, err := g.ConsumerByNumber(e.Consumer)
		if err != nil {
			return err
		}
		p.send("XCLAIM", g.Name, owner.Name, formatInt(0), e.ID.AppendText(nil), []byte("TIME"), formatInt(e.DeliveredAt), []byte("RETRYCOUNT"), formatInt(e.Deliveries), []byte("FORCE"), []byte("JUSTID"))
	}
	return nil
}

func (p *Patch) sendXGroup(sub string, words ...[]byte) {
	p.flush()
	p.Send(append([][]byte{[]byte("XGROUP"), []byte(sub), p.key}, words...)...)
}
