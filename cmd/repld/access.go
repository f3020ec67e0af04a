package main

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os/user"
	"strconv"

	"repld/internal/base/admit"
	"repld/internal/node"
	"repld/internal/operate/admin"
	"repld/internal/operate/certs"
	"repld/internal/operate/config"
	"repld/internal/redis/acl"
	"repld/internal/redis/server"
)

// allowed resolves the names of users and groups.
func allowed(users, groups []string) (a admin.Allow, err error) {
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

// restrict lets only those processes in that the settings name, if they name any.
func (d *daemon) restrict(l net.Listener, socket, text string, users, groups []string) (net.Listener, error) {
	a, err := allowed(users, groups)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s socket: %w", socket, err), l.Close())
	}
	return admin.Restrict(l, a, text, func(who admin.Caller) {
		d.node.Notes().Say(fmt.Sprint(socket, who.UID), "connection refused: the local user is not allowed", slog.String("at", socket+" socket"), slog.Int("uid", who.UID), slog.Int("gid", who.GID), slog.Int("pid", who.PID))
	}), nil
}

// shareFiles divides the descriptors of the process between connections and what the node itself needs.
func (d *daemon) shareFiles(o *node.Options) {
	_, reserved := admit.Share()
	o.Files, o.OpenFiles = d.files, min(reserved/2, mostStateFiles)
	o.Client.MaxClients = d.clients(d.config)
}

// clients is how many may be connected at a time.
func (d *daemon) clients(c *config.Config) int {
	connections, reserved := admit.Share()
	if c.Client.MaxClients <= connections {
		return c.Client.MaxClients
	}
	d.logger.Warn("client.max_clients is capped by the open file limit; raise the limit (ulimit -n, LimitNOFILE)", "max_clients", connections, "configured", c.Client.MaxClients, "kept_for_log_state_and_peers", reserved)
	return connections
}

// mostStateFiles is more than level 0 of the state has at its deepest.
const mostStateFiles = 2048

// accessList reads the ACL file, nil if there is none.
func accessList(c *config.Config) (*acl.List, error) {
	if c.Client.ACLFile == "" {
		return nil, nil
	}
	a, err := server.ParseACL(string(c.Client.ACL))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.Client.ACLFile, err)
	}
	return a, nil
}

// secure puts TLS on the listener of a section of the configuration, if there is a certificate for it.
func secure(section string, l net.Listener, o certs.ServerOptions) (net.Listener, error) {
	if o.Cert == "" {
		return l, nil
	}
	s, err := certs.NewServer(l, o)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s tls: %w", section, err), l.Close())
	}
	return s, nil
}
