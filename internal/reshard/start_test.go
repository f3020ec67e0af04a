package reshard

import (
	"testing"

	"repld/internal/reshard/protocol"
)

func TestRepeatedStartKeepsCredentials(t *testing.T) {
	mark := func(phase protocol.Phase, from, to string) protocol.CoordinatorMark {
		plan := protocol.Plan{From: protocol.Cluster{Credentials: from}, To: protocol.Cluster{Credentials: to}}
		return protocol.CoordinatorMark{Phase: phase, Plan: plan}
	}
	for _, tc := range []struct {
		name        string
		mark        protocol.CoordinatorMark
		given       string
		old, differ string // the login to the old cluster, and that to the new one if it differs
	}{
		{"first start", protocol.CoordinatorMark{}, "", "/default", ""},
		{"after an abort", mark(protocol.Aborted, "/a", "/b"), "", "/default", ""},
		{"running", mark(protocol.Copying, "/a", "/b"), "", "/a", "/b"},
		{"one of two is replaced", mark(protocol.Copying, "/a", "/b"), "/c", "/c", "/b"},
		{"the only one is replaced", mark(protocol.Copying, "/a", "/a"), "/c", "/c", ""},
	} {
		got := withCredentials(protocol.ControlRequest{Credentials: tc.given}, tc.mark, "/default")
		if got.Credentials != tc.old || got.OwnCredentials != tc.differ {
			t.Errorf("%s: %q and %q, want %q and %q", tc.name, got.Credentials, got.OwnCredentials, tc.old, tc.differ)
		}
	}
}
