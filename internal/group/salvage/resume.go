package salvage

import "repld/internal/operate/admin"

// outcome is what a salvage of all keys has left of one key.
type outcome struct {
	isConflict  bool // also if it is only held back
	isConnected bool // a record changes it together with another key, or beside a skipped change
	isSalvaged  bool // an earlier run has written or resolved it
	hasExpired  bool // so that it would be gone without the rollback too
	// isAlone is set if it lacks one write, and no key that is connected with it is written. Its
	// transaction is then missing whole, and is named.
	isAlone bool
}

// keepsWritesRefused is the rule that ends the wait after a rollback: writes resume unless a key of
// a transaction is left as a conflict, and that transaction is not all that its keys lack (R37).
// A client that used an old counter of ids would overwrite the keys of many others.
func (o outcome) keepsWritesRefused() bool {
	return o.isConflict && o.isConnected && !o.isSalvaged && !o.hasExpired && !o.isAlone
}

func (s *job) outcomeOf(k *netEffect) outcome {
	c := s.connections.of(k.Name)
	return outcome{
		isConflict:  k.verdict == admin.SalvageConflict,
		isConnected: c != nil,
		isAlone:     c != nil && k.writes == 1 && !c.isWritten,
		isSalvaged:  k.salvaged,
		hasExpired:  k.hasExpiredAnyway(s.now),
	}
}
