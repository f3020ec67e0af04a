package plan

import (
	"fmt"
	"slices"

	"repld/internal/base/bytesize"
	"repld/internal/base/slots"
	"repld/internal/reshard/protocol"
)

// Rates that an estimate assumes for each source, unless the plan has a lower one. The first limits
// the copy of large values, and the second that of small keys.
const (
	assumedBytesPerSecond = 20 << 20
	assumedKeysPerSecond  = 50_000
)

// spaceFactor is the free space that a copy needs for each of its bytes. It leaves room for the log
// and for compactions.
const spaceFactor = 2

// expectedSeconds returns the duration of the initial copy. The sources are read in parallel.
func expectedSeconds(s *protocol.Status) (seconds float64) {
	rate := int64(assumedBytesPerSecond)
	if s.Plan.Rate > 0 {
		rate = min(rate, s.Plan.Rate)
	}
	for _, g := range s.Sources {
		seconds = max(seconds, float64(g.DiskBytes)/float64(rate), float64(Keys(g))/assumedKeysPerSecond)
	}
	return seconds
}

// ExpectedBytes returns the size of a target once it has its copy. It assumes that each source has
// equally much data in each of its slots.
func ExpectedBytes(s *protocol.Status, target string) (bytes int64) {
	own := SlotsOf(s.Plan.To, target)
	for _, g := range s.Sources {
		if all := SlotsOf(s.Plan.From, g.Group); all.Len() > 0 {
			bytes += g.DiskBytes * int64(all.Intersect(own).Len()) / int64(all.Len())
		}
	}
	return bytes
}

// spaceRefusals refuses targets whose copy would not fit.
func spaceRefusals(s *protocol.Status) (refusals []string) {
	for _, g := range s.Targets {
		if !Answered(g) || hasBegun(g, s.ID) {
			continue
		}
		if bytes := ExpectedBytes(s, g.Group); g.SizeLimit > 0 && bytes > g.SizeLimit {
			refusals = append(refusals, fmt.Sprintf("group %s of %s would get about %s, but its size limit is %s: raise limits.size",
				g.Group, s.Plan.To.Name, bytesize.Format(bytes), bytesize.Format(g.SizeLimit)))
		}
		// A free space of 0 is unknown.
		if node, needed := neededOnActive(s, g.Group); g.FreeBytes > 0 && needed > g.FreeBytes {
			refusals = append(refusals, fmt.Sprintf("node %s of %s needs about %s for group %s and its other groups, but has %s free: free up disk space there",
				node, s.Plan.To.Name, bytesize.Format(needed), g.Group, bytesize.Format(g.FreeBytes)))
		}
	}
	return refusals
}

// hasBegun reports whether a target is copying already, so that its free space proves nothing.
func hasBegun(target protocol.GroupState, id string) bool {
	return id != "" && target.Target != nil && target.Target.ID == id
}

// neededOnActive returns the active of a target, whose free space the target reports, and the space
// that all groups on that node need.
func neededOnActive(s *protocol.Status, target string) (node string, bytes int64) {
	if g := s.Plan.To.Group(target); g != nil && len(g.Nodes) > 0 {
		node = g.Nodes[0].Name
	}
	for _, g := range s.Plan.To.Groups {
		if g.Name == target || slices.ContainsFunc(g.Nodes, func(n protocol.Node) bool { return n.Name == node }) {
			bytes += spaceFactor * ExpectedBytes(s, g.Name)
		}
	}
	return node, bytes
}

// SlotsOf returns the slots of a group of c, or none if they are invalid.
func SlotsOf(c protocol.Cluster, group string) *slots.Set {
	if g := c.Group(group); g != nil && hasValidSlots(*g) {
		return slots.NewSet(g.Slots...)
	}
	return slots.NewSet()
}

func hasValidSlots(g protocol.Group) bool {
	return !slices.ContainsFunc(g.Slots, func(r slots.Range) bool { return r.First > r.Last || r.Last >= slots.Count })
}
