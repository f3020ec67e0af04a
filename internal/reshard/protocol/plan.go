package protocol

import (
	"repld/internal/base/slots"
)

// Cluster is one side of a reshard.
type Cluster struct {
	Name        string  `json:"name"`
	ClusterMode bool    `json:"cluster_mode"`
	Credentials string  `json:"credentials,omitempty"` // directory on the new cluster's nodes
	Groups      []Group `json:"groups"`
	// Others are the groups on the same nodes that are no part of the reshard.
	Others []string `json:"others,omitempty"`
}

// Group is a group of a [Cluster].
type Group struct {
	Name      string        `json:"name"`
	Slots     []slots.Range `json:"slots"`
	Nodes     []Node        `json:"nodes"`                // its data nodes, the active first
	FeedAfter string        `json:"feed_after,omitempty"` // where feed readers continue
}

// Node is a data node and its client address, as HOST:PORT.
type Node struct {
	Name   string `json:"name"`
	Addr   string `json:"addr"`
	Lagged bool   `json:"lagged,omitempty"` // clients must not be sent there
}

// Plan describes a reshard.
type Plan struct {
	From Cluster `json:"from"`
	To   Cluster `json:"to"`
	Rate int64   `json:"rate,omitempty"` // bytes per second and source; 0 is no limit
}

// Group returns the named group, or nil.
func (c *Cluster) Group(name string) *Group {
	for i := range c.Groups {
		if c.Groups[i].Name == name {
			return &c.Groups[i]
		}
	}
	return nil
}

// Overlapping returns the groups that have some of the slots of g, each with only those slots.
func (c *Cluster) Overlapping(g *Group) (parts []Group) {
	if g == nil {
		return nil
	}
	wanted := slots.NewSet(g.Slots...)
	for _, part := range c.Groups {
		if part.Slots = slots.NewSet(part.Slots...).Intersect(wanted).Ranges(); len(part.Slots) > 0 {
			parts = append(parts, part)
		}
	}
	return parts
}

// Destination returns the new cluster as a source presents it to its clients. ClusterMode is set
// only if both clusters have it, and FeedAfter only for the targets of that source.
func (p *Plan) Destination(source string) *Cluster {
	to := &Cluster{Name: p.To.Name, ClusterMode: p.To.ClusterMode && p.From.ClusterMode}
	targets := Cluster{Groups: p.To.Overlapping(p.From.Group(source))}
	for _, g := range p.To.Groups {
		if targets.Group(g.Name) == nil {
			g.FeedAfter = ""
		}
		to.Groups = append(to.Groups, g)
	}
	return to
}
