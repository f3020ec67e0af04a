//go:build !failpoints

package failpoint

import "time"

// Enabled reports whether this binary has failpoints.
const Enabled = false

// Hit does nothing in this binary.
func Hit(string) {}

// ClockSkew returns false in this binary.
func ClockSkew() (time.Duration, bool) { return 0, false }
