package kv

import (
	"bytes"

	"repld/internal/base/slots"
	"repld/internal/kv/copypage"
	"repld/internal/kv/layout"
)

// rowOwner is the key or consumer group to which the rows of an ID belong.
type rowOwner struct {
	place copypage.Place
	key   *ownerKey
}

// ownerKey is a key that has rows.
type ownerKey struct {
	row    []byte
	entry  Entry
	whole  bool          // the page has all its rows
	groups map[ID][]byte // the names of its consumer groups; loaded on demand
}

// ownerFinder finds the owners of IDs in the snapshot of a page. The log cannot tell, because a
// later record may have renamed or deleted the key.
type ownerFinder struct {
	source *copySource
	found  map[ID]*rowOwner
}

// find returns the owner of an ID, or nil if its rows belong to no selected key.
func (f *ownerFinder) find(id ID, isGroup bool) (owner *rowOwner, err error) {
	owner, known := f.found[id]
	if known {
		return owner, nil
	}
	if isGroup {
		owner, err = f.findGroup(id)
	} else {
		owner, err = f.findKey(id)
	}
	f.found[id] = owner
	return owner, err
}

// findKey follows the owner row. That names no database, and remains after the key is deleted.
func (f *ownerFinder) findKey(id ID) (*rowOwner, error) {
	key, ok, err := f.source.rows.Get(layout.AppendRowKey(nil, id, []byte{layout.NameOwner}))
	if !ok || err != nil || !f.source.filter.Slots.Contains(slots.Of(key)) {
		return nil, err
	}
	for _, keyspace := range f.source.keyspaces {
		row := layout.AppendKeyRow(nil, keyspace, key)
		e, _, err := f.source.entry(row)
		if err != nil {
			return nil, err
		}
		if e.Rows == id {
			place, _ := f.source.placeOf(row)
			return &rowOwner{place, &ownerKey{row: row, entry: e}}, nil
		}
	}
	return nil, nil
}

// findGroup finds the stream of a consumer group, and there the group's name.
func (f *ownerFinder) findGroup(id ID) (*rowOwner, error) {
	value, _, err := f.source.rows.Get(layout.AppendRowKey(nil, id, []byte{layout.NameStream}))
	streamID, _, ok := layout.SplitID(value)
	if !ok || err != nil {
		return nil, err
	}
	stream, err := f.find(streamID, false)
	if stream == nil || err != nil {
		return nil, err
	}
	if err := f.loadGroups(stream.key); err != nil {
		return nil, err
	}
	group := *stream
	if group.place.Group, group.place.InGroup = stream.key.groups[id]; !group.place.InGroup {
		return nil, nil
	}
	return &group, nil
}

func (f *ownerFinder) loadGroups(stream *ownerKey) error {
	if stream.groups != nil {
		return nil
	}
	stream.groups = map[ID][]byte{}
	return f.source.walkGroups(stream.entry.Rows, nil, func(name []byte, group ID) error {
		stream.groups[group] = bytes.Clone(name)
		return nil
	})
}
