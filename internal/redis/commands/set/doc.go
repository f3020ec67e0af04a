// Package set implements the Redis set commands.
package set
