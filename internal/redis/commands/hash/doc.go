// Package hash implements the Redis hash commands.
package hash
