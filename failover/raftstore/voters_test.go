package raftstore

import (
	"fmt"
	"slices"
	"testing"
)

// waitForVoters waits until a voter reports the given Raft configuration.
func (c *cluster) waitForVoters(at string, want ...string) {
	c.t.Helper()
	c.until(func() error {
		if got := c.get(at).Status().Voters; !slices.Equal(got, want) {
			return fmt.Errorf("the voters are %v, not %v", got, want)
		}
		return nil
	})
}

func TestVoterToRemove(t *testing.T) {
	old, now := []string{"a", "b", "c", "d"}, []string{"a", "b", "c"}
	says := func(names ...[]string) map[string]rpcResponse {
		all := map[string]rpcResponse{}
		for i, n := range names {
			if n != nil {
				all[old[i]] = rpcResponse{Names: n}
			}
		}
		return all
	}
	silent, older := []string(nil), map[string]rpcResponse{"a": {Names: now}, "b": {}, "c": {Names: now}}
	for _, c := range []struct {
		name    string
		names   []string
		answers map[string]rpcResponse
		out     string
	}{
		{"all have the new names", now, says(now, now, now), "d@4"},
		{"two of three that stay", now, says(now, now, silent), "d@4"},
		{"one of three", now, says(now, silent, silent), ""},
		{"one still names it", now, says(now, now, old), ""},
		{"one is an older program", now, older, ""},
		{"the leader names it", old, says(now, now, now), ""},
	} {
		if got := voterToRemove(c.names, []string{"a@1", "b@2", "c@3", "d@4"}, c.answers); got != c.out {
			t.Errorf("%s: %q can go, want %q", c.name, got, c.out)
		}
	}
}
