// Package builder creates the data directory of one group from an archive, at the latest position
// or at a given point in time. [Run] builds it, and [Complete] appends records from other logs.
package builder
