package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/redis/acl"
)

// ACLFile changes the file with a node's users.
type ACLFile interface {
	// CheckRemoval returns the error that RemoveUser would, and changes nothing.
	CheckRemoval(name, rules string) error
	// RemoveUser durably removes a user, unless the file gives it other rules, and begins a reload.
	RemoveUser(name, rules string) error
}

// alarmUsersFile is raised while lines of the ACL file do not count, and an operator may rely on
// them.
const alarmUsersFile = "users-file"

const (
	reloadTimeout = 10 * time.Second
	reloadPoll    = 10 * time.Millisecond
)

// fileUser serves [admin.FileUser].
func (n *Node) fileUser(ctx context.Context, req admin.FileUserRequest, _ func(admin.Event),
) (r admin.FileUserResult, err error) {
	r.Rules = n.fileLine(req.Name)
	switch {
	case !n.o.Client.ReplicatedUsers:
		return r, admin.RefusedErrorf("replicated users are off: set client.replicated_users")
	case r.Rules == "":
		return r, nil
	case n.o.ACLFile == nil:
		return r, admin.RefusedErrorf("the users of this node are in no file")
	case !req.Remove:
		return r, n.o.ACLFile.CheckRemoval(req.Name, r.Rules)
	}
	ctx, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	replicated, err := admin.ListUsers.Run(ctx, n.group.API(), admin.None{}, nil)
	if err != nil {
		return r, err
	}
	_, inForce := n.server.FileUsers()[req.Name]
	if inForce && replicated.Rules(req.Name) != r.Rules { // its clients would be locked out
		return r, admin.RefusedErrorf("no replicated user equals %s of client.acl_file", req.Name)
	}
	if err := n.o.ACLFile.RemoveUser(req.Name, r.Rules); err != nil {
		return r, err
	}
	for tick := time.Tick(reloadPoll); n.fileLine(req.Name) != ""; <-tick {
		if ctx.Err() != nil {
			return r, errors.New("client.acl_file was changed, but not reloaded; run replctl reload there")
		}
	}
	return r, nil
}

// SetACL replaces the users of the ACL file, and returns how many connections that has closed. The
// error names the edited lines that have no effect; the others are in force.
func (n *Node) SetACL(a *acl.List) (closed int, err error) {
	closed = n.server.SetACL(a)
	return closed, n.users.CheckLines()
}

// OverriddenLines returns the users whose lines in the ACL file have no effect, sorted.
func (n *Node) OverriddenLines() []string {
	_, overridden := n.server.FileLines()
	return slices.Sorted(maps.Keys(overridden))
}

// fileLine returns the rules that the ACL file has for a user, in force or not, or "".
func (n *Node) fileLine(name string) string {
	inForce, overridden := n.server.FileLines()
	return inForce[name] + overridden[name]
}

// checkUserRules serves [admin.CheckUserRules].
func (n *Node) checkUserRules(_ context.Context, req admin.ChangeUsersRequest, _ func(admin.Event),
) (none admin.None, err error) {
	for _, c := range req.Changes {
		if err := n.server.CheckCommandRules(c.Rules); err != nil {
			return none, admin.RefusedErrorf("user %s: %v", c.Name, err)
		}
	}
	return none, nil
}

// DiagnoseUsers adds the users of the ACL file, and the denials of the last hour, to c.
func (n *Node) DiagnoseUsers(c *admin.Checkup) {
	c.Users = n.server.UserFingerprints()
	if n.server.FileUsers()["default"] == "" {
		delete(c.Users, "default")
	}
	c.Overridden = n.OverriddenLines()
	c.Denied = n.server.DeniedSince(time.Now().Add(-time.Hour))
}
