//go:build integration

package server

import (
	"testing"
	"time"

	"repld/test/support/difftest"
)

// TestDifferential compares every reply with a real redis-server, byte for byte. The seed is fixed;
// REPLD_DIFF_SEED=0 picks a random one, and REPLD_DIFF_COMMANDS sets the number of commands.
func TestDifferential(t *testing.T) {
	redis := difftest.Redis(t)
	_, path := startServer(t, Options{Backend: newFake(t), RedisVersion: difftest.RedisVersion})
	difftest.Run(t, dialer(path), redis, difftest.Options{Seed: 1, Commands: 30_000, Time: time.Minute})
}

// TestBlockingAsRedis compares what several blocked clients receive while another connection
// writes.
func TestBlockingAsRedis(t *testing.T) {
	redis := difftest.Redis(t)
	_, path := startServer(t, Options{Backend: newFake(t), RedisVersion: difftest.RedisVersion})
	difftest.RunBlocking(t, dialer(path), redis, difftest.Options{Seed: 1, Commands: 5000, Time: time.Minute})
}

// TestPubSubAsRedis compares what the subscribers of channels and patterns receive.
func TestPubSubAsRedis(t *testing.T) {
	redis := difftest.Redis(t)
	_, path := startServer(t, Options{Backend: newFake(t), RedisVersion: difftest.RedisVersion})
	difftest.RunPubSub(t, dialer(path), redis, difftest.Options{Seed: 1, Commands: 2000, Time: time.Minute})
}
