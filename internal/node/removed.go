package node

import "repld/internal/group/election"

// ErrRemoved is what a node ends with that was removed from its cluster. It does not start again.
var ErrRemoved = election.ErrRemoved
