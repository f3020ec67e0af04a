// Package cache keeps what a state knows of its keys in memory, outside of Go's heap: Reads for those who read, Recent for the evaluation of writes.
package cache
