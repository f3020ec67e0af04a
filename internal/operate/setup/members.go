package setup

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

const witnessSuffix = ":witness"

// Member is a node of a running cluster.
type Member struct {
	Node
	Port int // for other nodes; 0 for that of the cluster
}

// ParseMember parses NAME=HOST[:PORT][:witness].
func ParseMember(s string) (m Member, err error) {
	rest, witness := strings.CutSuffix(s, witnessSuffix)
	name, addr, _ := strings.Cut(rest, "=")
	if host, port := splitAddr(addr); port > 0 && port < 1<<16 {
		rest, m.Port = name+"="+host, port
	}
	m.Node, err = ParseNode(rest)
	m.Witness = witness
	return m, err
}

func (m Member) addr() string { return hostPort(m.Host, m.Port) }

func hostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// GroupMembers names the members of one of several groups.
type GroupMembers struct {
	Name             string
	Nodes, Witnesses []string
}

// ParseGroupMembers parses GROUP=NODE,NODE,NODE:witness.
func ParseGroupMembers(s string) (g GroupMembers, err error) {
	name, list, _ := strings.Cut(s, "=")
	g.Name = name
	for member := range strings.SplitSeq(list, ",") {
		if node, witness := strings.CutSuffix(member, witnessSuffix); witness {
			g.Witnesses = append(g.Witnesses, node)
		} else {
			g.Nodes = append(g.Nodes, node)
		}
	}
	if name == "" || len(g.Nodes) == 0 || slices.Contains(g.Nodes, "") {
		return g, fmt.Errorf("%q: want GROUP=NODE,NODE,NODE:witness", s)
	}
	return g, nil
}

// inOrderOf returns names with those of before at their former places, as far as possible. A new
// name takes the place of one that has gone.
func inOrderOf(before, names []string) (ordered []string) {
	added := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.Contains(before, name)
	})
	for _, name := range before {
		if slices.Contains(names, name) {
			ordered = append(ordered, name)
		} else if len(added) > 0 {
			ordered = append(ordered, added[0])
			added = added[1:]
		}
	}
	return append(ordered, added...)
}
