// Package builder creates a data directory from an archive, at the latest position or at a given
// point in time. [Run] restores one group, and [Plan] all groups of a node.
package builder
