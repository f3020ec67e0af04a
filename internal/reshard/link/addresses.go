package link

import (
	"slices"
	"sync"

	"repld/internal/reshard/protocol"
)

// addresses are the client addresses of a group, in the order in which they are tried.
type addresses struct {
	planned []string // never forgotten, because a node may not know all the others

	mu struct {
		sync.Mutex
		list []string // replaced, never modified
	}
}

func newAddresses(nodes []protocol.Node) *addresses {
	a := &addresses{planned: distinct(addressesOf(nodes))}
	a.mu.list = a.planned
	return a
}

// all returns the addresses, with that of the likely active first. The result must not be modified.
func (a *addresses) all() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.list
}

// next returns the first address that is not among those tried.
func (a *addresses) next(tried []string) (addr string, ok bool) {
	list := a.all()
	if i := slices.IndexFunc(list, func(addr string) bool { return !slices.Contains(tried, addr) }); i >= 0 {
		return list[i], true
	}
	return "", false
}

// answered records that the active is at addr, and has listed nodes.
func (a *addresses) answered(addr string, nodes []protocol.Node) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.list = distinct([]string{addr}, addressesOf(nodes), a.planned)
}

// failed moves addr to the end. nodes are those that it has listed, if it has answered at all.
func (a *addresses) failed(addr string, nodes []protocol.Node) {
	a.mu.Lock()
	defer a.mu.Unlock()
	others := slices.DeleteFunc(distinct(addressesOf(nodes), a.mu.list), func(other string) bool { return other == addr })
	a.mu.list = append(others, addr)
}

func addressesOf(nodes []protocol.Node) (list []string) {
	for _, n := range nodes {
		list = append(list, n.Addr)
	}
	return list
}

// distinct returns the first occurrence of each address that is not empty.
func distinct(lists ...[]string) (list []string) {
	for _, addr := range slices.Concat(lists...) {
		if addr != "" && !slices.Contains(list, addr) {
			list = append(list, addr)
		}
	}
	return list
}
