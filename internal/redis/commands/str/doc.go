// Package str implements the Redis string commands.
package str
