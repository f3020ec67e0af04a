// Package writelimit names the limits at which repld refuses or undoes a client's write, so that
// the operator learns of it even if the client's library hides the error (R33).
//
// The code that enforces a limit passes its error through [Limit.Mark]. The session that replies
// with such an error adds it to a [Tally], which feeds the metric and the status.
package writelimit
