package doctor

import (
	"fmt"

	"repld/internal/operate/admin"
)

// diskPerLimit is the disk space to allow for each byte of limits.size. The limit does not cover
// expiry indexes, checkpoints, or deleted rows that await a compaction.
const diskPerLimit = 2

// CheckSizeLimit reports a size limit that is too high for the space that a node's state can use.
func CheckSizeLimit(node string, limit, space int64) []admin.Finding {
	space = max(space, 0)
	if limit <= space/diskPerLimit {
		return nil
	}
	fix := "enlarge the disk"
	if fits := space / diskPerLimit >> 20; fits > 0 {
		fix += fmt.Sprintf(", or set limits: {size: %dMiB} on all data nodes, then: systemctl reload repld", fits)
	}
	return []admin.Finding{{
		Node: node, Subject: "size-limit", Fix: fix,
		Message: fmt.Sprintf("the disk may fill before limits.size (%d MiB) is reached: it has %d MiB for the state, which can need twice the limit", limit>>20, space>>20),
	}}
}
