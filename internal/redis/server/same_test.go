//go:build integration

package server

import (
	"testing"

	"repld/test/support/difftest"
)

func TestSameAsRedis(t *testing.T) {
	redis := difftest.Redis(t)
	_, path := startServer(t, Options{Backend: newFake(t), RedisVersion: difftest.RedisVersion})
	for _, x := range rareCases {
		t.Run(x.name, func(t *testing.T) { difftest.RunLines(t, dialer(path), redis, x.lines) })
	}
}
