package node

import "repld/internal/group/election"

// ErrRemoved is the error with which a node exits after its removal from the cluster. It does not
// start again.
var ErrRemoved = election.ErrRemoved
