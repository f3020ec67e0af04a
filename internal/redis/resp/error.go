package resp

import "fmt"

// Error is an answer that begins with a code that clients know, such as READONLY or LOADING.
type Error struct {
	Code    string // upper-case, without '-'
	Message string // one line
}

// Error returns the answer as it goes over the wire, without '-' and line end.
func (e *Error) Error() string { return e.Code + " " + e.Message }

// Errorf makes an Error.
func Errorf(code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}
