package salvage

import "repld/internal/operate/admin"

// outcome is what a salvage of all keys has left of one key.
type outcome struct {
	isConflict  bool // also if it is only held back
	isConnected bool // a record changes it together with another key, or beside a skipped change
	isSalvaged  bool // an earlier run has written or resolved it
	hasExpired  bool // so that it would be gone without the rollback too
}

// keepsWritesRefused is the rule that ends the wait after a rollback: writes resume unless a key of
// a transaction is left as a conflict (R37). Such a key may be older than those that were written
// with it. A client that used an old counter of ids would overwrite them.
func (o outcome) keepsWritesRefused() bool {
	return o.isConflict && o.isConnected && !o.isSalvaged && !o.hasExpired
}

func (s *job) outcomeOf(k *netEffect) outcome {
	return outcome{
		isConflict:  k.verdict == admin.SalvageConflict,
		isConnected: s.connections.of(k.Name) != nil,
		isSalvaged:  k.salvaged,
		hasExpired:  k.hasExpiredAnyway(s.now),
	}
}
