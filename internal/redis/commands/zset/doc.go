// Package zset implements the Redis sorted set commands.
package zset
