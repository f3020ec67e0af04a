package setup

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"repld/internal/base/slots"
)

const (
	maxShards   = 64 // the configuration's limit for groups
	shardVoters = 3
)

// shard is an entry of the groups list.
type shard struct {
	Name, Slots      string
	Nodes, Witnesses []string
	Port             int
}

func (c *Cluster) checkShards(dataNodes int) error {
	last := c.ClientPort + c.Shards - 1
	taken := func(port int) bool { return c.ClientPort <= port && port <= last }
	switch {
	case c.Shards < 0 || c.Shards > maxShards:
		return fmt.Errorf("--shards %d is not between 1 and %d", c.Shards, maxShards)
	case c.Shards > 1 && c.ForwardPort != 0:
		return errors.New("--forward-port serves one group, but each shard is a group: cluster clients find each active without it")
	case c.Shards < 2 && c.Copies != 0:
		return errors.New("--copies needs at least two shards")
	case c.Shards < 2:
		return nil
	case len(c.Nodes) < shardVoters:
		return errors.New("several shards need at least three nodes: add nodes, or use --shards 1")
	case c.Copies != 0 && (c.Copies < 2 || c.Copies > min(dataNodes, shardVoters)):
		return fmt.Errorf("--copies %d: want 2 or 3, and at most the number of data nodes", c.Copies)
	case c.Address != "":
		return errors.New("--address follows one active, but each shard has its own: cluster clients find them without it")
	case last > math.MaxUint16 || taken(c.Port) || taken(c.SentinelPort):
		return fmt.Errorf("the shards need the client ports %d-%d, which are not all available: choose another --client-port", c.ClientPort, last)
	}
	return nil
}

// placeShards divides the slots evenly, and assigns the groups to the data nodes in rotation.
func (c *Cluster) placeShards() error {
	if c.Shards < 2 {
		return nil
	}
	var id [16]byte
	if _, err := io.ReadFull(c.Rand, id[:]); err != nil {
		return err
	}
	c.slotSpace, c.groups = hex.EncodeToString(id[:]), nil
	var data, witnesses []string
	for _, n := range c.Nodes {
		if n.Witness {
			witnesses = append(witnesses, n.Name)
		} else {
			data = append(data, n.Name)
		}
	}
	copies := cmp.Or(c.Copies, min(len(data), shardVoters))
	stride := max(1, len(data)/c.Shards) // spreads few groups over many nodes
	for i, span := range slots.Split(c.Shards) {
		first := i * stride % len(data)
		order := slices.Concat(data[first:], data[:first])
		if len(witnesses) > 0 {
			order = slices.Insert(order, copies, witnesses[i%len(witnesses)])
		}
		c.groups = append(c.groups, shard{fmt.Sprint("g", i+1), span.String(), order[:copies], order[copies:shardVoters], c.ClientPort + i})
	}
	return nil
}

// clientPorts returns the ports on which a data node serves clients at first.
func (c *Cluster) clientPorts(node string) (ports []int) {
	if c.groups == nil {
		return []int{c.ClientPort}
	}
	for _, g := range c.groups {
		if slices.Contains(g.Nodes, node) {
			ports = append(ports, g.Port)
		}
	}
	return ports
}

// readShards copies the slots and groups of a node's configuration to c.
func (f nodeFolder) readShards(c *Cluster) {
	if f.Slots != "" {
		c.Shards = 1
	}
	for _, g := range f.Groups {
		if _, port := splitAddr(g.Client.TCP); g.Slots != "" && f.SlotSpace != "" {
			c.groups = append(c.groups, shard{g.Name, g.Slots, g.Nodes, g.Witnesses, port})
			c.Shards, c.slotSpace, c.ClientPort = len(c.groups), f.SlotSpace, c.groups[0].Port
		}
	}
}
