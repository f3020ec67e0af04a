package setup

import (
	"fmt"
	"slices"
	"strings"
)

// decidePeers reports whether an update may write the named nodes as the peers of each of them.
// listed has the peers in all files of the folder.
//
// Nodes start a new cluster when all their peers are blank, and a file can stay on a machine after
// the members have changed again. A file therefore loses a peer only if the operator says that it
// has left, and never lists its own node alone: one lost disk would then make a second active.
func decidePeers(listed, named, removed []string) (write bool, err error) {
	for _, name := range named {
		if slices.Contains(removed, name) {
			return false, fmt.Errorf("%s is named both as a member and in --removed", name)
		}
	}
	var omitted []string
	for _, name := range listed {
		if !slices.Contains(slices.Concat(named, removed, omitted), name) {
			omitted = append(omitted, name)
		}
	}
	if omitted != nil {
		return false, fmt.Errorf("the command omits %s: name every member (see replctl node list), "+
			"and each node that has left with --removed NAME", strings.Join(omitted, ", "))
	}
	return len(named) > 1, nil
}
