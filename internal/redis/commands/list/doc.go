// Package list implements the Redis list commands.
package list
