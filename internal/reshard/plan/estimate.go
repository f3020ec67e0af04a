package plan

import (
	"fmt"
	"slices"

	"repld/internal/base/bytesize"
	"repld/internal/base/slots"
	"repld/internal/reshard/protocol"
)

// Rates that an estimate assumes for each source, a little below those in tools/bench/RESULTS.md.
// The first limits the copy of large values, and the second that of small keys.
const (
	assumedBytesPerSecond = 7 << 20
	assumedKeysPerSecond  = 20_000
)

// spaceFactor is the free space that a copy needs for each of its bytes. It leaves room for the log
// and for compactions.
const spaceFactor = 2

// expectedSeconds returns the expected duration of the initial copy. The sources are read in
// parallel. Each of a source's targets scans all its keys with their small values, and they share
// its rate.
func expectedSeconds(s *protocol.Status) (seconds float64) {
	for _, g := range s.Sources {
		bytes := float64(max(g.DiskBytes, g.SizeUsed))
		seconds = max(seconds, bytes/assumedBytesPerSecond, float64(Keys(g))/assumedKeysPerSecond)
		if s.Plan.Rate > 0 {
			targets := len(s.Plan.To.Overlapping(s.Plan.From.Group(g.Group)))
			seconds = max(seconds, bytes*float64(targets)/float64(s.Plan.Rate))
		}
	}
	return seconds
}

// ExpectedBytes returns the size on disk of a target once it has its copy.
func ExpectedBytes(s *protocol.Status, target string) int64 {
	return share(s, target, func(g protocol.GroupState) int64 { return g.DiskBytes })
}

// expectedUse returns how much of its size limit a target needs. That counts bytes before
// compression, which only sources with a limit of their own know, so it is a lower bound.
func expectedUse(s *protocol.Status, target string) int64 {
	return share(s, target, func(g protocol.GroupState) int64 { return g.SizeUsed })
}

// share returns a target's part of a size that each source has. It assumes that a source has
// equally much data in each of its slots.
func share(s *protocol.Status, target string, size func(protocol.GroupState) int64) (bytes int64) {
	own := SlotsOf(s.Plan.To, target)
	for _, g := range s.Sources {
		if all := SlotsOf(s.Plan.From, g.Group); all.Len() > 0 {
			bytes += size(g) * int64(all.Intersect(own).Len()) / int64(all.Len())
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
		if bytes := expectedUse(s, g.Group); g.SizeLimit > 0 && bytes > g.SizeLimit {
			refusals = append(refusals, fmt.Sprintf("group %s of %s would get about %s, but its size limit is %s: "+
				"raise limits.size",
				g.Group, s.Plan.To.Name, bytesize.Format(bytes), bytesize.Format(g.SizeLimit)))
		}
		// A free space of 0 is unknown.
		if node, needed := neededOnActive(s, g.Group); g.FreeBytes > 0 && needed > g.FreeBytes {
			refusals = append(refusals, fmt.Sprintf("node %s of %s needs about %s for group %s and its other "+
				"groups, but has %s free: free up disk space there",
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

// SlotsOf returns the slots of a group of c, or none if it has no such group.
func SlotsOf(c protocol.Cluster, group string) *slots.Set {
	if g := c.Group(group); g != nil {
		return slots.NewSet(g.Slots...)
	}
	return slots.NewSet()
}
