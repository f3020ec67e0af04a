// Package zsets implements the Redis sorted set commands.
package zsets
