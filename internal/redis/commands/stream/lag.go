package stream

import (
	"repld/internal/collection"
	"repld/internal/redis/commands"
)

// groupLag returns the number of entries that a group has yet to read, if that is known.
func groupLag(c *commands.Call, s *collection.Stream, g *collection.Group) (lag int64, known bool) {
	allUnread := s.Len() == 0 || g.Last.Compare(s.First) < 0 && s.Deleted.Compare(s.First) < 0
	read := g.Read
	switch {
	case s.Added == 0:
		return 0, true
	case allUnread && !c.Redis70Streams():
		return int64(s.Len()), true
	case read < 0 || s.MayHaveGaps(g.Last):
		read = s.EntriesAddedThrough(g.Last)
	}
	return int64(s.Added) - read, read >= 0
}

// entriesReadThrough returns the group's entries-read counter after it has read id, its next entry.
func entriesReadThrough(c *commands.Call, s *collection.Stream, g *collection.Group, id collection.StreamID) int64 {
	mayHaveSkipped := g.Last.Compare(s.First) < 0 || s.MayHaveGaps(g.Last)
	if c.Redis70Streams() {
		mayHaveSkipped = s.MayHaveGaps(id)
	}
	switch {
	case g.Read >= 0 && !mayHaveSkipped:
		return g.Read + 1
	case s.Added == 0:
		return g.Read
	}
	return s.EntriesAddedThrough(id)
}

// limitEntriesRead limits the ENTRIESREAD option to the number of entries ever added.
func limitEntriesRead(c *commands.Call, s *collection.Stream, read int64) int64 {
	if c.Redis70Streams() {
		return read
	}
	return min(read, int64(s.Added))
}
