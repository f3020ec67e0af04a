package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/groupmove"
	"repld/internal/reshard/protocol"
)

// How long a request is repeated while a group has no active. A report of that is more useful than
// a late status.
const (
	changePatience = time.Minute
	statusPatience = 3 * time.Second
)

// reshardClient reaches the groups that a reshard covers in the local node's cluster.
type reshardClient struct {
	groups   []admin.Group // in the order of their slots, so the coordinator's is the first
	selected bool          // --group has selected one of several shards
	progress func(admin.Event)
}

func newReshardClient(ctx context.Context, a *app, node *admin.Client) (*reshardClient, error) {
	shards, err := shardNames(ctx, node, a.group)
	if err != nil {
		return nil, err
	}
	c := &reshardClient{progress: a.showProgress, selected: shards != nil && a.group != ""}
	if shards == nil || c.selected {
		c.groups = []admin.Group{{Name: cmp.Or(a.group, config.DefaultGroup), Client: node}}
		return c, a.requireGroup(ctx, node)
	}
	c.groups = node.ForGroups(shards)
	return c, nil
}

// control sends a request to the coordinator, and repeats it over a failover.
func (c *reshardClient) control(ctx context.Context, req protocol.ControlRequest) (protocol.Status, error) {
	return c.controlWithin(ctx, changePatience, req)
}

func (c *reshardClient) controlWithin(ctx context.Context, patience time.Duration, req protocol.ControlRequest,
) (s protocol.Status, err error) {
	if c.selected {
		return s, usageError("a reshard covers all groups that have slots: omit --group")
	}
	repeatWhile(ctx, patience, c.progress, func() error {
		s, err = protocol.Control.Call(ctx, c.groups[0].Client, req, c.progress)
		if s.Phase != "" && admin.CodeOf(err) == admin.CodeFailed {
			return nil // the coordinator's own verdict; another attempt would pause clients again
		}
		return err
	})
	return s, err
}

// local sends a request to every group. The state of one that fails has only its name and a
// problem, and the error has all such problems.
func (c *reshardClient) local(ctx context.Context, patience time.Duration, req protocol.LocalRequest,
) ([]protocol.GroupState, error) {
	states, errs := admin.Visit(c.groups, func(g admin.Group) (state protocol.GroupState, err error) {
		repeatWhile(ctx, patience, func(admin.Event) {}, func() error {
			state, err = protocol.Local.Call(ctx, g.Client, req, nil)
			return err
		})
		if err == nil {
			return state, nil
		}
		state = protocol.GroupState{Group: g.Name, Problem: err.Error()}
		if admin.CodeOf(err) != admin.CodeRefused { // a refusal names the group
			err = fmt.Errorf("group %s: %w", g.Name, err)
		}
		return state, err
	})
	return states, errors.Join(errs...)
}

// repeatWhile calls try again as long as it fails in a way that a failover explains. Every request
// of a reshard is idempotent.
func repeatWhile(ctx context.Context, patience time.Duration, progress func(admin.Event), try func() error) {
	_ = groupmove.Retry(ctx, patience, progress, func() error { // the caller has the last error
		err := try()
		if code := exitCodeOf(err); code == exitError || code == exitNoActive {
			return err
		}
		return nil
	})
}
