package shardimport

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"repld/internal/operate/admin"
)

// fakeCluster has three groups that have imported one key each.
type fakeCluster struct {
	t      *testing.T
	states []admin.ShardedImport
	left   int // requests and replies that arrive before all are lost
}

const unlimited = 1000

func newFakeCluster(t *testing.T, sourceKeys int64) *fakeCluster {
	state := admin.ShardedImport{ID: "id", Keys: 1, SourceKeys: map[string]int64{"0-16383": sourceKeys}}
	return &fakeCluster{t: t, states: []admin.ShardedImport{state, state, state}}
}

func (c *fakeCluster) opened() bool { return c.states[0].Opened }

func (c *fakeCluster) deliver() error {
	if c.left--; c.left < 0 {
		return errors.New("connection lost")
	}
	return nil
}

func (c *fakeCluster) apply(s *admin.ShardedImport, action string) {
	switch action {
	case admin.FollowCatchUp, admin.FollowSeal, admin.FollowAbort:
		if s.Sealed = action == admin.FollowSeal; c.opened() {
			c.t.Errorf("%s after a group has opened", action)
		}
	case admin.FollowOpen:
		s.Opened = true
		if slices.ContainsFunc(c.states, func(s admin.ShardedImport) bool { return !s.Sealed }) {
			c.t.Error("a group opens before all are sealed")
		}
	}
}

// inspect returns an Import whose connection fails after the given number of messages.
func (c *fakeCluster) inspect(messages int) Import {
	var groups Groups
	for i := range c.states {
		groups = append(groups, Group{Follow: func(_ context.Context, req admin.FollowRequest, _ func(admin.Event)) (admin.FollowResult, error) {
			if c.deliver() == nil {
				c.apply(&c.states[i], req.Do)
			}
			return admin.FollowResult{Sharded: &c.states[i]}, c.deliver()
		}})
	}
	c.left = 2*len(groups) + messages
	im, err := groups.Inspect(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return im
}

func (c *fakeCluster) cutOver(messages int) error {
	return c.inspect(messages).CutOver(c.t.Context(), func(string) {})
}

// R24: a cut-over can be repeated after each message, and cannot be aborted once a group is open.
func TestInterruptedCutOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for messages, done := 0, false; !done; messages++ {
			c := newFakeCluster(t, 3)
			done = c.cutOver(messages) == nil
			if im := c.inspect(unlimited); c.opened() && im.Running() && im.Abort(t.Context()) == nil {
				t.Errorf("after %d messages: the abort is accepted", messages)
			}
			if err := c.cutOver(unlimited); err != nil || !c.inspect(0).Complete() {
				t.Fatalf("after %d messages: %v, %+v", messages, err, c.states)
			}
		}
	})
}

func TestIncompleteImportStaysClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		missingKey, missingGroup := newFakeCluster(t, 4), newFakeCluster(t, 3)
		missingGroup.states[2].ID = ""
		for _, c := range []*fakeCluster{missingKey, missingGroup} {
			if err := c.cutOver(unlimited); err == nil || c.opened() || c.states[0].Sealed {
				t.Errorf("%v, %+v", err, c.states)
			}
		}
	})
}
