package client

import (
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"
)

var (
	// ErrUnknown means that a write may or may not have been executed. Retry Do with the same id,
	// or read the data before writing again.
	ErrUnknown = errors.New("the outcome is unknown")
	// ErrNoActive means that none of the reachable nodes is the active. The command was not
	// executed.
	ErrNoActive = errors.New("no active found")
	// ErrNil is returned for a nil reply, such as for a missing key.
	ErrNil = redis.Nil
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("client is closed")
	// ErrSharedConnection is returned for a command that would change its connection for later
	// calls, such as MULTI, WATCH, SELECT, AUTH or SUBSCRIBE. The command was not sent, and the
	// error's text names what to use instead.
	ErrSharedConnection = errors.New("it would change a connection that other calls share")
)

// ServerError is an error that the active answered. The command was not executed, or is at fault.
// If it comes wrapped together with ErrUnknown, an earlier try may have been executed.
type ServerError struct {
	Code    string // such as WRONGTYPE, ERR
	Message string // the full reply, including the code
}

func (e *ServerError) Error() string { return e.Message }

// attemptOutcome is what is known about a command after an attempt. A greater one is worse.
type attemptOutcome uint8

const (
	answered attemptOutcome = iota // executed, or failed permanently
	refused                        // certainly not executed; safe to retry
	unknown                        // possibly executed
)

// classifyAttempt returns the outcome of an attempt that ended with err.
func classifyAttempt(err error) attemptOutcome {
	var reply redis.Error
	switch {
	case err == nil, errors.Is(err, redis.Nil):
		return answered
	case errors.As(err, &reply):
		code, _, _ := strings.Cut(reply.Error(), " ")
		switch code {
		case "READONLY", "LOADING", "MASTERDOWN", "TRYAGAIN", "NOREPLICAS", "STALE":
			return refused
		case "UNKNOWN":
			return unknown
		}
		if strings.HasPrefix(reply.Error(), "ERR max number of clients reached") {
			return refused
		}
		return answered
	case errors.Is(err, errNotSent):
		return refused
	case errors.Is(err, errNotEncoded):
		return answered
	}
	return unknown
}

// isRejection reports whether err is an error reply that a retry would get again. BUSY ends with
// the script that causes it.
func isRejection(err error) bool {
	return isReply(err) && classifyAttempt(err) == answered && !redis.HasErrorPrefix(err, "BUSY ")
}

func isReply(err error) bool {
	_, is := errors.AsType[redis.Error](err)
	return is
}

// rejectedBeforeIDLookup reports whether a node gave this error before it looked for the result of
// an id. Such an error says nothing about an earlier try.
func rejectedBeforeIDLookup(err error) bool {
	if errors.Is(err, errNotSent) {
		return true
	}
	var reply redis.Error
	if !errors.As(err, &reply) {
		return false
	}
	code, _, _ := strings.Cut(reply.Error(), " ")
	return code == "BUSY" || code == "NOAUTH" || code == "WRONGPASS" || code == "NOPERM"
}

// errNotSent marks errors that occurred before the command was sent.
var errNotSent = errors.New("not sent")

// errNotEncoded marks the error of an argument that go-redis cannot send.
var errNotEncoded = errors.New("client: the command cannot be encoded")

// errNoAccess ends a call at once, because only an operator can grant the access.
var errNoAccess = errors.New("this process may not open the socket: " +
	"add its user to the socket's group, or connect over TCP")

// callerError converts the last attempt's error into the one returned to the caller.
func callerError(err error, o attemptOutcome, why error) error {
	var reply redis.Error
	switch {
	case o == unknown:
		return fmt.Errorf("%w: %w", ErrUnknown, errors.Join(err, why))
	case o == refused:
		return fmt.Errorf("%w: %w", ErrNoActive, errors.Join(err, why))
	case err == nil || errors.Is(err, redis.Nil):
		return err
	case errors.As(err, &reply):
		code, _, _ := strings.Cut(reply.Error(), " ")
		return &ServerError{Code: code, Message: reply.Error()}
	}
	return err
}
