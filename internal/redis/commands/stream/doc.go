// Package stream implements the Redis commands for streams and consumer groups.
package stream
