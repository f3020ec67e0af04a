package admin

import (
	"context"
	"errors"
	"net/url"
)

const (
	// PathGroups lists the groups of a node whose configuration lists them: GET → their names.
	PathGroups = "/v1/groups"
	// GroupPrefix and the name of a group go before any other path there.
	GroupPrefix = "/groups/"
)

// Groups asks for their names. A node with nothing but the default group knows no such question: then there are none.
func (c *Client) Groups(ctx context.Context) (names []string, err error) {
	var answered *Error
	if err := c.get(ctx, PathGroups, &names); err != nil && (!errors.As(err, &answered) || answered.Code != CodeUsage) {
		return nil, err
	}
	return names, nil
}

// Of returns a client for one of those groups, on the same connections.
func (c *Client) Of(group string) *Client {
	return &Client{http: c.http, name: c.name, prefix: GroupPrefix + url.PathEscape(group)}
}
