package psyncclient

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"repld/internal/base/slots"
)

// ClusterNode is a node of a Redis Cluster, as CLUSTER NODES describes it.
type ClusterNode struct {
	ID   string
	Addr string // for Myself, the address that was asked
	// Announced is the address that the node gives itself, or "". It is set only for Myself.
	Announced string
	Myself    bool // it is the node that answered
	Master    bool
	Slots     slots.Set
	Moving    bool // a slot is migrating from or to it; known only for Myself
}

// ClusterNodes returns the nodes that s knows. c must be connected to s.
func (c *Conn) ClusterNodes(s Source) ([]ClusterNode, error) {
	text, err := c.Do("CLUSTER", "NODES")
	if err != nil {
		return nil, err
	}
	return parseClusterNodes(text, s)
}

func parseClusterNodes(text string, asked Source) (nodes []ClusterNode, err error) {
	const addrField, flagsField, slotsField = 1, 2, 8
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < slotsField {
			return nil, fmt.Errorf("%w to CLUSTER NODES: %.100q", errProtocol, line)
		}
		flags := strings.Split(fields[flagsField], ",")
		n := ClusterNode{ID: fields[0], Addr: asked.Addr, Myself: slices.Contains(flags, "myself"), Master: slices.Contains(flags, "master")}
		if addr := asked.peerAddr(fields[addrField]); n.Myself {
			n.Announced = addr
		} else if n.Addr = addr; addr == "" {
			continue
		}
		ranges := slices.DeleteFunc(fields[slotsField:], func(f string) bool { return f[0] == '[' })
		n.Moving = slotsField+len(ranges) < len(fields)
		if len(ranges) > 0 {
			set, err := slots.Parse(strings.Join(ranges, ","))
			if err != nil {
				return nil, fmt.Errorf("%w to CLUSTER NODES: %w", errProtocol, err)
			}
			n.Slots = *set
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

// peerAddr converts IP:PORT@BUS[,HOSTNAME[,...]] to an address, or to "" if there is none. With TLS
// it prefers the host name, which is what certificates usually have.
func (s Source) peerAddr(field string) string {
	parts := strings.Split(field, ",")
	addr, _, _ := strings.Cut(parts[0], "@")
	colon := strings.LastIndexByte(addr, ':')
	if colon <= 0 {
		return ""
	}
	host := addr[:colon]
	if s.TLS && len(parts) > 1 {
		host = cmp.Or(parts[1], host)
	}
	return net.JoinHostPort(host, addr[colon+1:])
}

// At returns the source with the credentials of s at another address.
func (s Source) At(addr string) Source {
	s.Addr = addr
	return s
}
