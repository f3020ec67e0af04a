package admin

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync"
)

const (
	// PathGroups returns the group names of a node that is configured with groups (GET).
	PathGroups = "/v1/groups"
	// GroupPrefix, followed by a group name, precedes all other paths on such a node.
	GroupPrefix = "/groups/"
)

// Groups returns the names of the node's groups. It returns none for a node that has only the
// default group, because such a node does not serve PathGroups.
func (c *Client) Groups(ctx context.Context) (names []string, err error) {
	var answered *Error
	if err := c.getJSON(ctx, PathGroups, &names); err != nil && (!errors.As(err, &answered) || answered.Code != CodeUsage) {
		return nil, err
	}
	return names, nil
}

// ForGroup returns a client for one group. It shares the connections of c.
func (c *Client) ForGroup(group string) *Client {
	return &Client{http: c.http, name: c.name, prefix: GroupPrefix + url.PathEscape(group)}
}

// Group is a group, with a client that addresses it.
type Group struct {
	Name   string
	Client *Client
}

// ForGroups is [Client.ForGroup] for several groups.
func (c *Client) ForGroups(names []string) []Group {
	groups := make([]Group, len(names))
	for i, name := range names {
		groups[i] = Group{name, c.ForGroup(name)}
	}
	return groups
}

// AllGroups returns the node's groups, of which there is at least one.
func (c *Client) AllGroups(ctx context.Context) ([]Group, error) {
	names, err := c.Groups(ctx)
	if err == nil && len(names) == 0 {
		return []Group{{"default", c}}, nil
	}
	return c.ForGroups(names), err
}

// Visit calls fn for all groups at once, so that one that is down delays no other. It returns the
// results and errors in the order of the groups.
func Visit[Res any](groups []Group, fn func(Group) (Res, error)) ([]Res, []error) {
	results, errs := make([]Res, len(groups)), make([]error, len(groups))
	forEachAtOnce(groups, func(i int) { results[i], errs[i] = fn(groups[i]) })
	return results, errs
}

func forEachAtOnce(groups []Group, fn func(i int)) {
	var calls sync.WaitGroup
	for i := range groups {
		calls.Go(func() { fn(i) })
	}
	calls.Wait()
}

// CallGroups is [Visit] with one request.
func (op *Op[Req, Res]) CallGroups(ctx context.Context, groups []Group, req Req) ([]Res, []error) {
	return Visit(groups, func(g Group) (Res, error) { return op.Call(ctx, g.Client, req, nil) })
}

// StatusOfGroups is [Visit] with [Client.Status].
func StatusOfGroups(ctx context.Context, groups []Group, local bool) ([]ClusterStatus, []error) {
	return Visit(groups, func(g Group) (ClusterStatus, error) { return g.Client.Status(ctx, local) })
}

// JoinGroupErrors joins the errors of [Visit], each with the name of its group.
func JoinGroupErrors(groups []Group, errs []error) (joined error) {
	for i, err := range errs {
		if err != nil {
			joined = errors.Join(joined, fmt.Errorf("group %s: %w", groups[i].Name, err))
		}
	}
	return joined
}
