// Package cache keeps what a state knows of its keys in memory: Reads for those who read, Recent and Sieve for the evaluation of writes.
package cache
