//go:build integration

package server

import (
	"testing"
	"time"

	"repld/internal/redis/server/difftest"
)

// TestDifferential compares every reply with those of a real redis-server, byte for byte: always for the same commands. REPLD_DIFF_SEED=0 draws others, REPLD_DIFF_COMMANDS makes more.
func TestDifferential(t *testing.T) {
	redis := difftest.Redis(t)
	_, path := startServer(t, Options{Backend: newFake(t)})
	difftest.Run(t, dialer(path), redis, difftest.Options{Seed: 1, Commands: 30_000, Time: time.Minute})
}

// TestBlockingAsRedis compares who of several that wait gets what, while another connection writes.
func TestBlockingAsRedis(t *testing.T) {
	redis := difftest.Redis(t)
	_, path := startServer(t, Options{Backend: newFake(t)})
	difftest.RunWaits(t, dialer(path), redis, difftest.Options{Seed: 1, Commands: 5000, Time: time.Minute})
}

// TestListeningAsRedis compares what those are sent who listen to channels and patterns.
func TestListeningAsRedis(t *testing.T) {
	redis := difftest.Redis(t)
	_, path := startServer(t, Options{Backend: newFake(t)})
	difftest.RunMessages(t, dialer(path), redis, difftest.Options{Seed: 1, Commands: 2000, Time: time.Minute})
}
