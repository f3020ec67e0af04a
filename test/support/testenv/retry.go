package testenv

import (
	"fmt"
	"regexp"
	"testing"
)

// RetryMark starts the message of a failure after which the test may be repeated.
const RetryMark = "[retryable] "

// Crash matches the line with which a Go program reports a panic or a data race.
var Crash = regexp.MustCompile(`(?m)^\s*(panic: |fatal error: |WARNING: DATA RACE).*`)

// SetupFailed ends a test that could not prepare its environment, such as a port or a Redis server.
func SetupFailed(t testing.TB, format string, args ...any) {
	t.Helper()
	message := "set-up failed: " + fmt.Sprintf(format, args...)
	if !t.Failed() { // a retry must not hide an earlier failure
		message = RetryMark + message
	}
	t.Fatal(message)
}

// TimedOut ends a test whose wait for progress ran out of time. The test is not retried, because a
// failover that hangs once looks the same as a busy machine.
func TimedOut(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Fatal("timed out: " + fmt.Sprintf(format, args...))
}

// Notef prints a diagnostic that is no failure. The output of t.Log cannot be told from that of
// t.Error, so t.Log in a cleanup function or in a parent test prevents a retry. Notef does not.
func Notef(t testing.TB, format string, args ...any) {
	_, _ = fmt.Fprintf(t.Output(), format+"\n", args...)
}
