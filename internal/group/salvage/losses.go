package salvage

import (
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
)

// A salvage writes results, so its writes do not show whether data was deleted or taken. It copies
// that from the notes of the suffix, because a later restore --keys relies on them (R37).

// addLoss takes the next change of the key that is repeated.
func (k *netEffect) addLoss(change *keychange.Key, origin layout.Origin) {
	k.writes++
	isByNode := origin.Expiry || change.Expired || change.Evicted
	switch {
	case isByNode && change.Deleted: // it would be gone without the deletions too
		k.loss = 0
	case isByNode:
	case change.Loss == layout.LostUnknown:
		k.loss |= layout.LostElements
	default:
		k.loss |= change.Loss
	}
}

// loggedLoss returns what the record of the salvage says of the key.
func (k *netEffect) loggedLoss() layout.Loss {
	if k.loss == 0 || k.verdict == admin.SalvageExpired {
		return 0
	}
	// The record combines the changes of many commands and times. So the value before it may have
	// been used since, and its deletion may be no part of the mistake that the record matches.
	return k.loss | layout.LostToClient
}
