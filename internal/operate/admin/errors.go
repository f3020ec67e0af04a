package admin

import "fmt"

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

// RefusedErrorf returns an [*Error] with [CodeRefused] for a request that a safety rule forbids.
func RefusedErrorf(format string, args ...any) error {
	return &Error{Code: CodeRefused, Message: fmt.Sprintf(format, args...)}
}
