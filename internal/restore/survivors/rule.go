package survivors

import (
	"maps"
	"net"
	"slices"

	"repld/internal/archive"
)

// account is the only rule that says whether all writers of an archive are known (R31): each takes
// part, or has one of the addresses to probe. Only the archive's own list can show that. The former
// nodes may be outdated, so they add addresses and doubt, but never proof.
func (s Search) account(listed []archive.Machine, hostname string) (probe []string, known bool) {
	former := slices.DeleteFunc(slices.Collect(maps.Values(s.Former)), s.isMember)
	known = len(listed) > 0
	elsewhere := !known
	for _, m := range listed {
		switch {
		case m.Witness:
		case m.Addr == "":
			// Two machines can have one host name, so it does not count after a move.
			here := m.Host == hostname+":"+s.Dir
			known = known && here && len(former) == 0
			elsewhere = elsewhere || !here
		case s.isMember(m.Addr):
			// A name may have meant another machine, as in a second set of containers.
			host, _, _ := net.SplitHostPort(m.Addr)
			known = known && net.ParseIP(host) != nil
		default:
			probe = append(probe, m.Addr)
			elsewhere = true
		}
	}
	if elsewhere { // otherwise an earlier restore has dealt with the former nodes
		probe = append(probe, former...)
	}
	slices.Sort(probe)
	return slices.Compact(probe), known
}

func (s Search) isMember(addr string) bool { return slices.Contains(s.Members, addr) }
