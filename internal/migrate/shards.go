package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"repld/internal/base/slots"
	"repld/internal/redis/psyncclient"
)

// shardedMark is the part of a mark that describes the import of a Redis Cluster.
type shardedMark struct {
	ID     string      `json:"id"`               // the same in all groups that take part
	Seeds  []string    `json:"seeds"`            // addresses of the source's nodes
	Shards []shardMark `json:"shards"`           // those that have slots of this group
	Sealed bool        `json:"sealed,omitempty"` // the offsets are final, and no link runs
}

// shardMark is a shard of the source. Its slots identify it, because its master can change.
type shardMark struct {
	Slots string `json:"slots"`
	// The position is zero until the snapshot is loaded. After that only writes advance it.
	psyncclient.ReplOffset
	DB int `json:"db,omitempty"`
}

func (s *shardedMark) loaded() bool {
	return !slices.ContainsFunc(s.Shards, func(shard shardMark) bool { return shard.ID == "" })
}

// offsets returns a text that changes with every write on one of the shards.
func (s *shardedMark) offsets() string {
	var all []string
	for _, shard := range s.Shards {
		all = append(all, fmt.Sprint(shard.ID, ":", shard.Offset))
	}
	return strings.Join(all, " ")
}

const startOver = "Run replctl import --abort, then import again"

var (
	errSlotsChanged = &permanentError{errors.New("the slots of the source have changed or are migrating")}
	errNotMaster    = errors.New("it is no longer a master")
)

// newShardedMark describes the Redis Cluster that has the node seed.
func newShardedMark(ctx context.Context, seed psyncclient.Source, scope keyScope) (*shardedMark, error) {
	if seed.Announce != "" {
		return nil, errors.New("a Redis Cluster has no Sentinels: omit --sentinel")
	}
	nodes, err := clusterNodes(ctx, seed)
	if err != nil {
		return nil, err
	}
	s := &shardedMark{}
	for _, n := range nodes {
		if n.Myself {
			n.Addr = directAddr(ctx, seed, n)
		}
		s.Seeds = append(s.Seeds, n.Addr)
		if n.Slots.Intersect(cmp.Or(scope.group, slots.All())).Len() == 0 {
			continue
		}
		if err := checkMaster(ctx, seed.At(n.Addr), &n.Slots); err != nil {
			return nil, fmt.Errorf("shard %s: %w", n.Addr, err)
		}
		s.Shards = append(s.Shards, shardMark{Slots: n.Slots.String()})
	}
	return s, nil
}

// directAddr returns an address that always leads to n, which has answered at seed. seed may be a
// load balancer, so it is used only if n cannot be reached at its own address, as behind NAT.
func directAddr(ctx context.Context, seed psyncclient.Source, n psyncclient.ClusterNode) string {
	if n.Announced != "" && n.Announced != seed.Addr {
		nodes, _ := clusterNodes(ctx, seed.At(n.Announced)) // none after an error
		if slices.ContainsFunc(nodes, func(other psyncclient.ClusterNode) bool { return other.Myself && other.ID == n.ID }) {
			return n.Announced
		}
	}
	return seed.Addr
}

// clusterNodes returns the nodes that s knows, provided that it has a working master for each slot.
func clusterNodes(ctx context.Context, s psyncclient.Source) (nodes []psyncclient.ClusterNode, err error) {
	var info string
	if err := psyncclient.WithConn(ctx, s, func(c *psyncclient.Conn) (err error) {
		if nodes, err = c.ClusterNodes(s); err == nil {
			info, err = c.Do("CLUSTER", "INFO")
		}
		return err
	}); err != nil {
		return nil, err
	}
	missing := slots.All()
	for _, n := range nodes {
		missing = missing.Without(&n.Slots)
	}
	if missing.Len() > 0 || !strings.Contains(info, "cluster_state:ok") {
		return nil, fmt.Errorf("it is a shard of a Redis Cluster that does not serve all slots: run redis-cli --cluster check %s", s.Addr)
	}
	return nodes, nil
}

// checkMaster returns an error unless s is the master of exactly these slots.
func checkMaster(ctx context.Context, s psyncclient.Source, want *slots.Set) error {
	nodes, err := clusterNodes(ctx, s)
	if err != nil {
		return err
	}
	switch at := slices.IndexFunc(nodes, func(n psyncclient.ClusterNode) bool { return n.Myself }); {
	case at < 0 || !nodes[at].Master:
		return errNotMaster
	case nodes[at].Moving || nodes[at].Slots != *want:
		return errSlotsChanged
	}
	return nil
}

// findMasters returns the current master of each shard, according to the first seed that answers.
func (s *shardedMark) findMasters(ctx context.Context, login psyncclient.Source) (masters []psyncclient.ClusterNode, err error) {
	var nodes []psyncclient.ClusterNode
	for _, addr := range s.Seeds {
		if nodes, err = clusterNodes(ctx, login.At(addr)); err == nil {
			break
		}
	}
	if err != nil {
		return nil, err
	}
	for _, shard := range s.Shards {
		at := slices.IndexFunc(nodes, func(n psyncclient.ClusterNode) bool { return n.Slots.String() == shard.Slots })
		if at < 0 {
			return nil, errSlotsChanged
		}
		masters = append(masters, nodes[at])
	}
	return masters, nil
}
