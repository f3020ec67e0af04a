package backend

import (
	"errors"
	"fmt"
	"strings"

	"repld/internal/redis/resp"
	"repld/wal"
)

// Error is an error that a client receives as a reply with the given code.
type Error = resp.Error

// Errorf returns an Error with a code such as MASTERDOWN and a formatted message.
func Errorf(code, format string, args ...any) *Error { return resp.Errorf(code, format, args...) }

// ErrUnknown is passed to the done callback of a submission that may or may not be committed (R13).
var ErrUnknown = errors.New("the outcome of this write is unknown")

// ErrWaitUnconfirmed ends the wait of a blocked command that has taken nothing, if this node cannot
// show that there was nothing to take (R14).
var ErrWaitUnconfirmed = errors.New("the end of the wait was not confirmed")

// ErrClosed is returned by Serve after Shutdown or Close.
var ErrClosed = errors.New("server closed")

// ReadOnlyError returns the error for a write on a node that is not the active. The text begins
// like that of Redis, because clients match it, and adds the epoch and the active ("" if unknown).
func ReadOnlyError(epoch wal.Epoch, active string) *Error {
	return Errorf("READONLY", "You can't write against a read only replica. %s", referral(epoch, active))
}

// NoStandbyReadsError returns the error for a read on a standby that serves none.
func NoStandbyReadsError(epoch wal.Epoch, active string) *Error {
	return Errorf("MASTERDOWN", "This node is a standby that serves no reads (client.standby_reads is off). %s",
		referral(epoch, active))
}

// UnconfirmedError returns the error for a read that [Backend.Confirm] has failed for.
func UnconfirmedError(epoch wal.Epoch) *Error {
	return Errorf("MASTERDOWN", "This node is active in epoch %d, but too few voters or synchronous standbys "+
		"confirmed that for this command. Another node may be active now; see replctl status.", epoch)
}

// referral tells a client of a standby how to reach the active.
func referral(epoch wal.Epoch, active string) string {
	if active == "" {
		return fmt.Sprintf("(epoch %d, the active is not known)", epoch)
	}
	return fmt.Sprintf("%s (epoch %d, active %s)", forwardAdvice, epoch, active)
}

const forwardAdvice = "Use the active, or the unix socket with client.forward: on."

// ForForwardedClient returns a refusal for a client whose node forwards commands already, but has
// not brought this one to the active.
func ForForwardedClient(refusal *Error) *Error {
	const advice = "This node is stopping, or cannot reach the active. Nothing was done: send it again."
	if !strings.Contains(refusal.Message, forwardAdvice) {
		return refusal
	}
	return &Error{Code: refusal.Code, Message: strings.Replace(refusal.Message, forwardAdvice, advice, 1)}
}

// LoadingError returns the error for commands that need the state while the node is recovering.
func LoadingError() *Error { return Errorf("LOADING", "Redis is loading the dataset in memory") }

// MasterDownError returns the error for a read on a standby that may not serve stale state.
func MasterDownError() *Error {
	return Errorf("MASTERDOWN", "Link with MASTER is down and replica-serve-stale-data is set to 'no'.")
}

// NoReplicasError returns the error for a write that was not applied because too few standbys are
// available.
func NoReplicasError() *Error { return Errorf("NOREPLICAS", "Not enough good replicas to write.") }
