// Package streams implements the Redis commands for streams and consumer groups.
package streams
