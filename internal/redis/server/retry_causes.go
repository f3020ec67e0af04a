package server

import (
	"repld/internal/redis/forward"
	"repld/wal"
)

// The causes for which sessions wait in [forward.Retries]. One session tries again for all with an
// equal cause, so a cause contains whatever could give their attempts different results.
type (
	// causeNoLink: no link to an active could be opened.
	causeNoLink struct{}
	// causeLinkLimit: the active admits no further link. An idle one serves only short uses.
	causeLinkLimit struct{ use forward.Use }
	// causeLinkLost: a link failed before its answer.
	causeLinkLost struct{}
	// causeRefused: the active of an epoch refused a request.
	causeRefused struct {
		epoch wal.Epoch
		code  string
	}
	// causeNoRoute: the [router] holds the batch.
	causeNoRoute struct {
		code    rejectCode
		group   string // that owns the command's slot, unless it is this one
		mode    forwardMode
		relayed bool
		frozen  bool // only the sequencer can tell when that ends
	}
	// causePausedLink: a forwarded request is paused, and this node is still the active.
	causePausedLink struct{}
	// causeUserChange: a change of users has found no active.
	causeUserChange struct{}
	// causeCall: [Server.callActive] has got no answer.
	causeCall struct{}
	// causeSetting: this standby has not applied a replicated parameter.
	causeSetting struct{ name, value string }
)
