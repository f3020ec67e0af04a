package admin

import (
	"context"
	"fmt"

	"repld/wal"
)

// Handler does the work of the admin API. A node implements it. Each method may return an *Error to
// choose the code that the caller sees; any other error becomes CodeFailed. emit may be called from
// one goroutine only, and not after the method returned.
type Handler interface {
	// Status describes the cluster; with local set only this node, without asking peers.
	Status(ctx context.Context, local bool) (ClusterStatus, error)
	// Promote makes a node the active (R5), or does a dry run if Plan is set. A refusal returns the
	// result with its reasons and an *Error with CodeRefused.
	Promote(ctx context.Context, req PromoteRequest, emit func(Event)) (PromoteResult, error)
	// Demote makes a node step down.
	Demote(ctx context.Context, req DemoteRequest, emit func(Event)) error
	// Switchover transfers the active role with the cooperation of the current active.
	Switchover(ctx context.Context, req SwitchoverRequest, emit func(Event)) (PromoteResult, error)
	// Verify compares chain heads and state digests of all nodes. A difference is a result with OK
	// false, not an error.
	Verify(ctx context.Context, req VerifyRequest, emit func(Event)) (VerifyResult, error)
	// DivergedSuffixes lists the quarantined log suffixes (R9).
	DivergedSuffixes(ctx context.Context) ([]DivergedSuffix, error)
	// LogFrames returns as many frames with records in [from, to] as fit in one response.
	LogFrames(ctx context.Context, from, to wal.LSN) ([]LogFrame, error)
	// Ready returns nil if the node is serving clients (active) or replicating (standby), and the
	// reason otherwise.
	Ready(ctx context.Context) error
}

// Error is a failure with one of the Code… values.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"error"`
	// Unanswered is set by the client if the request may have run, but its answer was lost.
	Unanswered bool `json:"-"`
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// UsageErrorf returns an *Error with CodeUsage for an invalid request.
func UsageErrorf(format string, args ...any) error {
	return &Error{Code: CodeUsage, Message: fmt.Sprintf(format, args...)}
}
