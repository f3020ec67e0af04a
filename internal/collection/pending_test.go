package collection

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"repld/internal/kv"
)

// withGroups creates a stream with one group per name, in which consumer ann has len(name) pending
// entries. corrupt may modify the last group before it is saved.
func withGroups(x *kv.Txn, names []string, corrupt func(*Group, *Consumer) error) error {
	var s Stream
	if err := errors.Join(s.Open(x, key, kv.Entry{}, false), s.Create()); err != nil {
		return err
	}
	for i, name := range names {
		g, err := s.NewGroup([]byte(name))
		if err != nil {
			return err
		}
		c, err := g.NewConsumer([]byte("ann"), 0)
		for n := range len(name) {
			err = errors.Join(err, g.AssignPending(c, PendingEntry{ID: StreamID{1, uint64(n)}}))
		}
		if corrupt != nil && i == len(names)-1 {
			err = errors.Join(err, corrupt(g, c))
		}
		if err := errors.Join(err, g.Save()); err != nil {
			return err
		}
	}
	return s.Save()
}

// Groups whose names share a prefix do not affect each other.
func TestGroupsAreIndependent(t *testing.T) {
	s, names := newState(t, 1), []string{"g", "g\x00", "g\x00\x00", "group"}
	s.write(func(x *kv.Txn) error { return withGroups(x, names, nil) })
	s.write(func(x *kv.Txn) error {
		var stream Stream
		e, ok := entry(t, x)
		if err := stream.Open(x, key, e, ok); err != nil {
			return err
		}
		var found []string
		err := stream.Groups(func(g *Group) error {
			found = append(found, string(g.Name))
			n := 0
			err := g.EachPending(nil, StreamID{}, LastStreamID, func(PendingEntry) bool { n++; return true })
			if n != len(g.Name) {
				t.Errorf("%q has %d entries pending", g.Name, n)
			}
			return err
		})
		if fmt.Sprint(found) != fmt.Sprint(names) {
			t.Errorf("the groups are %q", found)
		}
		return err
	})
	s.finish()
}

// Verification recounts the pending entries of each group and each consumer.
func TestVerifyRecountsPending(t *testing.T) {
	first := StreamID{1, 0}
	for _, c := range []struct {
		name, want string
		deleted    bool
		spoil      func(*Group, *Consumer) error
	}{
		{"sound", "", false, nil},
		{"sound, deleted and not swept", "", true, nil},
		{"the group's counter", "count of pending entries", false, func(g *Group, _ *Consumer) error { g.Pending++; return nil }},
		{"a consumer's counter", "its consumers", false, func(_ *Group, c *Consumer) error { c.Pending--; return nil }},
		{"an entry that its consumer lacks", "its consumers", false, func(g *Group, c *Consumer) error { return g.deleteRow(g.deliveredRow(c.number, first)) }},
	} {
		s := newState(t, 1)
		s.write(func(x *kv.Txn) error { return withGroups(x, []string{"g", "other"}, c.spoil) })
		if c.deleted {
			s.write(func(x *kv.Txn) error { _, err := x.Delete(key); return err })
		}
		if rep, err := s.verify(); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(rep, err), c.want) {
			t.Errorf("%s: %+v, %v", c.name, rep, err)
		}
	}
}
