package resp

import "fmt"

// Error is an error reply that begins with a code that clients recognize, such as READONLY or
// LOADING.
type Error struct {
	Code    string // upper-case, without '-'
	Message string // one line
}

// Error returns the reply as it is sent, without the leading '-' and the line ending.
func (e *Error) Error() string { return e.Code + " " + e.Message }

// Errorf makes an Error.
func Errorf(code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}
