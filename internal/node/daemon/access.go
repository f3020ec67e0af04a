package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os/user"
	"strconv"

	"repld/internal/base/connlimit"
	"repld/internal/node"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/redis/acl"
	"repld/internal/redis/server"
)

// resolveAllowlist resolves user and group names to ids.
func resolveAllowlist(users, groups []string) (a admin.PeerAllowlist, err error) {
	for _, name := range users {
		id, uerr := strconv.Atoi(name)
		if uerr != nil {
			u, err := user.Lookup(name)
			if err != nil {
				return a, fmt.Errorf("user %q: %w", name, err)
			}
			if id, err = strconv.Atoi(u.Uid); err != nil {
				return a, fmt.Errorf("user %q: id %q", name, u.Uid)
			}
		}
		a.Users = append(a.Users, id)
	}
	for _, name := range groups {
		id, gerr := strconv.Atoi(name)
		if gerr != nil {
			g, err := user.LookupGroup(name)
			if err != nil {
				return a, fmt.Errorf("group %q: %w", name, err)
			}
			if id, err = strconv.Atoi(g.Gid); err != nil {
				return a, fmt.Errorf("group %q: id %q", name, g.Gid)
			}
		}
		a.Groups = append(a.Groups, id)
	}
	return a, nil
}

// restrictToUsers limits l to processes of the given users and groups, if any are given.
func (d *daemon) restrictToUsers(l net.Listener, socket, text string, users, groups []string) (net.Listener, error) {
	a, err := resolveAllowlist(users, groups)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s socket: %w", socket, err), l.Close())
	}
	return admin.RestrictListener(l, a, text, func(who admin.Caller) {
		d.logLimiter().Log(fmt.Sprint(socket, who.UID), "connection refused: the local user is not allowed",
			slog.String("at", socket+" socket"), slog.Int("uid", who.UID), slog.Int("gid", who.GID), slog.Int("pid", who.PID))
	}), nil
}

// budgetFileDescriptors divides the process's file descriptors between connections and the node's
// own files.
func (d *daemon) budgetFileDescriptors(o *node.Options) {
	_, reserved := connlimit.SplitFDLimit()
	if d.siblings != nil {
		reserved /= len(d.siblings.parent.config.Groups)
	}
	o.Files, o.State.OpenFiles = d.process.files, min(reserved/2, o.State.OpenFiles)
	o.Client.MaxClients = d.maxClients(d.config)
}

// maxClients returns client.max_clients, capped by the available file descriptors.
func (d *daemon) maxClients(c *config.Config) int {
	connections, reserved := connlimit.SplitFDLimit()
	if c.Client.MaxClients <= connections {
		return c.Client.MaxClients
	}
	d.logger.Warn("client.max_clients is capped by the open file limit; raise the limit (ulimit -n, LimitNOFILE)",
		"max_clients", connections, "configured", c.Client.MaxClients, "kept_for_log_state_and_peers", reserved)
	return connections
}

// loadACL parses the ACL file, or returns nil if there is none.
func loadACL(c *config.Config) (*acl.List, error) {
	if c.Client.ACLFile == "" {
		return nil, nil
	}
	a, err := server.ParseACL(string(c.Client.ACL))
	switch {
	case errors.Is(err, acl.ErrNoUsers) && c.Client.ReplicatedUsers:
		return &acl.List{Users: map[string]*acl.User{}}, nil // not nil: clients must still log in
	case errors.Is(err, acl.ErrNoUsers):
		return nil, fmt.Errorf("%s: %w; add one, or set client.replicated_users", c.Client.ACLFile, err)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", c.Client.ACLFile, err)
	}
	return a, nil
}
