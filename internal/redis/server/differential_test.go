package server

import (
	"net"
	"testing"
	"time"

	"repld/internal/redis/server/difftest"
)

// TestDifferential compares every reply with those of a real redis-server, byte for byte: always for the same commands. REPLD_DIFF_SEED=0 draws others, REPLD_DIFF_COMMANDS makes more.
func TestDifferential(t *testing.T) {
	redis := difftest.Redis(t)
	_, path := startServer(t, Options{Backend: newFake(t)})
	difftest.Run(t, func() (net.Conn, error) { return net.Dial("unix", path) }, redis, difftest.Options{Seed: 1, Commands: 30_000, Time: time.Minute})
}
