package invariant

import (
	"slices"

	"repld/failover"
	"repld/wal"
)

// HaveAllWrites reports whether the token proves that every acknowledged write is on one of the
// given nodes, whose logs are complete and reach into the epoch newestLog (R5, R30). It does not
// use the promotion rule of the product, so that it also finds a rule that refuses too much.
func HaveAllWrites(nodes []string, newestLog wal.Epoch, token failover.Record) bool {
	current := failover.Tenure{Epoch: token.Epoch, Holder: token.Holder, Sync: token.Sync}
	for _, t := range append(slices.Clone(token.History), current) {
		elsewhere := slices.DeleteFunc(slices.Clone(t.Sync.Members), func(m string) bool { return slices.Contains(nodes, m) })
		if t.Epoch >= newestLog && !slices.Contains(nodes, t.Holder) && len(elsewhere) >= t.Sync.K {
			return false
		}
	}
	return token.Forgotten == 0 || token.Forgotten < newestLog
}
