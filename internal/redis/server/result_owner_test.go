package server

import (
	"testing"

	"github.com/cespare/xxhash/v2"

	"repld/internal/redis/acl"
)

// The value is stored, as in test/golden/owners. Another would refuse a retry after an upgrade.
func TestResultOwnerIsStable(t *testing.T) {
	c := call{s: new(Session)}
	c.s.identity.user = &acl.User{Name: "app"}
	if got, want := c.resultOwner(), xxhash.Sum64String("app")|1; got != want {
		t.Errorf("got %x, want %x", got, want)
	}
}
