package rules

import (
	"fmt"
	"slices"

	"repld/wal"
)

// Basis is the archive as one machine saw it during the restore of a whole cluster. The machine has
// moved its data aside because that archive had its writes. The zero value means that it has not
// taken part.
type Basis struct {
	Histories []string     `json:"histories"` // only "" if the archive has no id
	End       wal.Position `json:"end"`
}

// IsZero reports whether the machine has not taken part.
func (b Basis) IsZero() bool { return b.Histories == nil }

// Covers is the only rule that lets a copy which was restored from b begin to serve, unless it is a
// shard (R31). It must hold for the basis of every data node, and for the archive at the start. It
// returns nil if b has all that other has. who names the owner of other.
func (b Basis) Covers(other Basis, who string) error {
	var fact string
	switch {
	case other.IsZero():
		fact = who + " has not taken part in the restore"
	case !slices.Equal(b.Histories, other.Histories):
		fact = who + " has another history in its archive than the restored one"
	case other.End.Ahead(b.End):
		fact = fmt.Sprintf("the archive of %s reaches LSN %d, but the restored one ended at LSN %d",
			who, other.End.LSN, b.End.LSN)
	default:
		return nil
	}
	return fmt.Errorf("%s; stop all nodes, and repeat replctl restore --whole-cluster --force on "+
		"every machine, from the archive that has the latest writes", fact)
}
