package testenv

import "testing"

// Long skips a test under -short, unless NIGHTLY is set. A long test of the first tier runs with
// the second, and all long tests in the full form of CI.
//
// Call Long and [Size] in the Test function itself, where tools/testrun looks for them.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		OptIn(t, "NIGHTLY", "run this long test in spite of -short")
	}
}

// Size returns short under -short, and otherwise full. It sets the number of seeds or the list of
// cases of a matrix.
func Size[T any](short, full T) T {
	if testing.Short() {
		return short
	}
	return full
}
