// Package verify proves that the copies agree. A mark goes through the log, each node digests its state where it applies the mark, and positions and digests have to be equal everywhere; where they
// are not, states are compared range by range, and replaced if a person asks for it. The active compares all copies by itself now and then, and every node compares the ends of the logs as
// heartbeats tell them.
package verify
