package survivors

import (
	"slices"
	"testing"

	"repld/internal/archive"
)

// R31: for every set of writers, with or without a list of them and whatever the former nodes are,
// one that serves elsewhere is probed or makes the restore ask for consent.
func TestNoWriterIsOverlooked(t *testing.T) {
	const member, name, other, stale = "192.0.2.1:1", "a:1", "192.0.2.2:1", "192.0.2.2:2"
	writers := []struct {
		archive.Machine
		takesPart, onlyAfterMove bool
	}{
		{Machine: archive.Machine{Addr: member}, takesPart: true},
		{Machine: archive.Machine{Host: "here:/data"}, takesPart: true},
		{Machine: archive.Machine{Host: "here:/data"}, onlyAfterMove: true},
		{Machine: archive.Machine{Host: "here:/other"}},
		{Machine: archive.Machine{Host: "there:/data"}},
		{Machine: archive.Machine{Addr: name}},
		{Machine: archive.Machine{Addr: other}},
	}
	for _, former := range []map[string]string{nil, {"a": member}, {"a": other}, {"a": stale}} {
		s := Search{Members: []string{member, name}, Dir: "/data", Former: former}
		moved := former != nil && former["a"] != member
		if _, known := s.account(nil, "here"); known {
			t.Errorf("without a list, %v passes for the writers", former)
		}
		for set := 1; set < 1<<len(writers); set++ {
			var listed, serving []archive.Machine
			for i, w := range writers {
				if set>>i&1 == 0 || (w.onlyAfterMove && !moved) {
					continue
				}
				listed = append(listed, w.Machine)
				if !w.takesPart {
					serving = append(serving, w.Machine)
				}
			}
			probe, known := s.account(listed, "here")
			for _, m := range serving {
				if known && !slices.Contains(probe, m.Addr) {
					t.Errorf("%v with the former nodes %v: %v is overlooked", listed, former, m)
				}
			}
			if listed != nil && serving == nil && !moved && (!known || probe != nil) {
				t.Errorf("%v all take part, but known is %t, and %v are probed", listed, known, probe)
			}
		}
	}
}
