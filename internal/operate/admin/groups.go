package admin

import (
	"context"
	"errors"
	"net/url"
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
