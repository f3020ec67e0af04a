package raftstore

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// R11, R30: a volume that returns too late neither votes nor is discarded without a majority of
// the others. With one, it votes again.
func TestReplacedVoterWaitsForMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		c.start(c.names...)
		c.waitAllLoad(c.set("a", "x"))
		oldID := c.get("a").address()
		volume := c.disks["a"]
		c.stop("a")
		c.disks["a"] = newDisk(t)
		c.start("a")
		last := c.set("a", "y")
		c.waitAllLoad(last)
		c.stop("a")
		c.stop("b")
		c.disks["a"] = volume
		c.start("a")
		a := c.get("a")
		began := time.Now()
		if got, err := a.Load(t.Context()); err == nil {
			t.Fatalf("loaded %+v without a majority", got)
		}
		if a.Votes() || a.Status().Waits == "" || a.address() != oldID {
			t.Errorf("after %v, %s is %s: %+v", time.Since(began), oldID, a.address(), a.Status())
		}
		c.start("b")
		c.waitAllLoad(last)
		c.until(func() error {
			if !a.Votes() || a.address() == oldID {
				return errors.New("a does not vote under a new id")
			}
			return nil
		})
	})
}

func TestOnlyLeaderOfOwnLogProvesReplacement(t *testing.T) {
	own := rpcResponse{Voters: []string{"a@1", "b@2", "c@3"}}
	for name, c := range map[string]struct {
		code   string
		voters []string
		want   bool
	}{
		"replaced":       {"", []string{"a@4", "b@5", "c@3"}, true},
		"deposed leader": {codeRetry, []string{"a@0", "b@2", "c@3"}, false},
		"another log":    {"", []string{"a@4", "b@5", "c@6"}, false},
		"still a voter":  {"", own.Voters, false},
		"only removed":   {"", []string{"b@2", "c@3"}, false},
	} {
		a := rpcResponse{Code: c.code, Voters: c.voters}
		if got := a.provesReplaced("a@1", own); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
