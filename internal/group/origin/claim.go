package origin

import (
	"cmp"
	"fmt"

	"repld/failover"
	"repld/wal"
)

// HistoryClaim describes a node's history in the handshake. Unknown fields are ignored.
type HistoryClaim struct {
	Node  string             `json:"-"`
	ID    failover.ClusterID `json:"id"`
	Empty bool               `json:"empty,omitempty"` // a blank data node, or a witness
	// Root is the hash of the first frame, if that is known and committed. It tells histories apart
	// whose ids are missing or provisional.
	Root  wal.Hash  `json:"root,omitempty"`
	Epoch wal.Epoch `json:"epoch,omitempty"` // the highest epoch that the node has accepted
	// ClusterEpoch is the epoch of the node's membership, if that names several nodes.
	ClusterEpoch wal.Epoch `json:"cluster_epoch,omitempty"`
	// SoloEpoch is the node's last epoch as a single node, if its membership names no other node.
	SoloEpoch   wal.Epoch `json:"solo_epoch,omitempty"`
	Detached    wal.Epoch `json:"detached,omitempty"` // see Record
	SharedToken bool      `json:"shared_token,omitempty"`
}

// String names the node and its history.
func (c HistoryClaim) String() string {
	return fmt.Sprintf("%s (history %s)", c.Node, cmp.Or(c.ID.ID, "without id"))
}

// reseedAdvice is how an operator decides between two histories.
const reseedAdvice = "To reseed the node whose data is not wanted, stop it, move its data " +
	"directory aside (mv DIR DIR.old) and start it again. If there are several, witnesses " +
	"included, stop all of them first; see docs/operating/histories.md"

// checkCompatible returns an error if two nodes must not exchange epochs. It is symmetric.
func checkCompatible(a, b HistoryClaim) error {
	if differentIDs(a, b) || a.Root != 0 && b.Root != 0 && a.Root != b.Root {
		return fmt.Errorf("nodes %s and %s belong to two clusters of the same name. %s",
			a, b, reseedAdvice)
	}
	return cmp.Or(checkEpochGranted(a, b), checkEpochGranted(b, a))
}

// differentIDs reports whether both ids are final and neither node may adopt that of the other.
func differentIDs(a, b HistoryClaim) bool {
	adopts := a.Empty && b.ID.Replaces(a.ID) || b.Empty && a.ID.Replaces(b.ID)
	return a.ID.Final && b.ID.Final && a.ID.ID != b.ID.ID && !adopts
}

// checkEpochGranted returns an error if c has an epoch that the cluster of member did not grant.
func checkEpochGranted(c, member HistoryClaim) error {
	if e := member.ClusterEpoch; e > 0 && c.SoloEpoch >= e && c.Detached <= e {
		return fmt.Errorf("node %s ran alone up to epoch %d, apart from the cluster of %s, "+
			"which is in epoch %d. %s", c, c.SoloEpoch, member, e, reseedAdvice)
	}
	related := c.ID.Final || c.ID.ID == member.ID.ID || c.Root != 0 && c.Root == member.Root
	if member.ID.Final && !c.Empty && !related && c.Epoch > member.Epoch {
		return fmt.Errorf("node %s is in epoch %d, and nothing shows that its data belongs to "+
			"the cluster of %s. %s", c, c.Epoch, member, reseedAdvice)
	}
	return nil
}
