package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"repld/internal/operate/config"
)

// The checks in this file predict a start. A fault blocks drains, so they pass what they cannot
// judge. They create nothing and accept no connection.

// NextStart is what a start would find beyond what a reload reads.
type NextStart struct {
	Config   *config.Config // nil if it is that of a reload
	Changed  []string       // what needs a restart, besides settings
	Warnings []string
}

// checkNames fails if the data directory of a running node would refuse the names in next.
func checkNames(running, next *config.Config) error {
	if next.Data != running.Data || (next.Cluster == running.Cluster && next.Node == running.Node) {
		return nil
	}
	return fmt.Errorf("%s belongs to node %s of cluster %s, but the configuration names node %s "+
		"of cluster %s", next.Data, running.Node, running.Cluster, next.Node, next.Cluster)
}

// checkRole fails if all would start a witness on the log of a member.
func (d *daemon) checkRole(all *config.Config) error {
	c := d.config
	next, _ := all.ForGroup(c.Group) // nil if the group is no longer listed
	becomesWitness := all.Role == config.RoleWitness && c.Role != config.RoleWitness
	if !becomesWitness || next == nil || next.Data != c.Data || len(c.OtherPeers()) == 0 {
		return nil
	}
	for _, n := range d.member.Status(context.Background(), true).Nodes {
		if n.Node == c.Node && n.End.LSN > 0 {
			return fmt.Errorf("role: %s holds the log of a data node: give the witness an empty "+
				"directory", c.Data)
		}
	}
	return nil
}

// resource is a path or a TCP address that a start needs.
type resource struct {
	key, path  string
	host, port string
}

// resourcesOf lists the resources of a group.
func resourcesOf(c *config.Config) []resource {
	all := []resource{{key: "data", path: c.Data}, {key: "admin.socket", path: c.Admin.Socket}}
	listen := func(key, addr string, bind ...string) {
		host, port, err := net.SplitHostPort(addr)
		if err != nil { // not set
			return
		}
		if len(bind) == 0 {
			bind = []string{host}
		}
		for _, host := range bind {
			all = append(all, resource{key: key, host: host, port: port})
		}
	}
	listen("admin.http", c.Admin.HTTP)
	listen("sentinel.listen", c.Sentinel.Listen)
	if len(c.OtherPeers())+len(c.Join) > 0 {
		listen("listen", c.Listen)
		listen("heartbeat.listen", c.Heartbeat.Listen)
	}
	if c.Role != config.RoleWitness {
		all = append(all, resource{key: "client.socket", path: c.Client.Socket})
		listen("client.tcp", c.Client.TCP, c.Client.Bind...)
		listen("client.forward_listen", c.Client.ForwardListen, c.Client.Bind...)
	}
	return all
}

// checkNewResources tries the resources of next that none of running has.
func checkNewResources(running []*config.Config, next *config.Config) (warnings []string, _ error) {
	var own []resource
	for _, c := range running {
		own = append(own, resourcesOf(c)...)
	}
	known := slices.Clone(own)
	for _, g := range next.GroupConfigs() {
		for _, r := range resourcesOf(g) {
			if slices.Contains(known, r) {
				continue
			}
			known = append(known, r)
			findsPort := (r.key == "admin.http" && mayMoveMonitoring(g)) ||
				slices.ContainsFunc(own, func(o resource) bool { return o.port == r.port })
			err := r.try()
			switch errno, _ := errors.AsType[syscall.Errno](err); {
			case err == nil, errno == syscall.EADDRINUSE && findsPort:
			case errno == syscall.EROFS: // the unit may have changed too
				warnings = append(warnings, fmt.Sprintf("%s: %v; under systemd, the next start "+
					"needs it in ReadWritePaths", r.key, err))
			case slices.Contains(lastingErrors, errno):
				return warnings, fmt.Errorf("%s: %w; if that will be different at the next start, "+
					"stop the node without a drain", r.key, err)
			}
		}
	}
	return warnings, nil
}

// lastingErrors are those that another process would get too.
var lastingErrors = []syscall.Errno{
	syscall.EACCES, syscall.ENOTDIR, syscall.EEXIST, syscall.EADDRNOTAVAIL, syscall.EADDRINUSE,
}

func (r resource) try() error {
	switch {
	case r.path == "":
		return tryAddress(r.host, r.port)
	case r.key == "data":
		return tryDirectory(r.path)
	}
	if info, err := os.Lstat(r.path); err == nil && (info.IsDir() || info.Mode().IsRegular()) {
		return fmt.Errorf("%s is not a socket: %w", r.path, syscall.EEXIST)
	}
	return tryDirectory(filepath.Dir(r.path))
}

// tryDirectory fails if the process can neither write to dir nor create it.
func tryDirectory(dir string) error {
	const writable = 2 // W_OK
	for at := dir; ; at = filepath.Dir(at) {
		err := syscall.Access(at+"/.", writable)
		if err == nil {
			return nil
		}
		if !errors.Is(err, os.ErrNotExist) || at == filepath.Dir(at) {
			return fmt.Errorf("write to %s: %w", dir, err)
		}
	}
}

// tryAddress binds a socket without listening, so that it takes no connection and keeps no server
// from the port. It passes host names and optional addresses.
func tryAddress(host, port string) error {
	ip, optional, _ := config.ParseBind(host)
	if host == "" {
		ip = netip.IPv4Unspecified()
	}
	number, _ := strconv.Atoi(port) // the configuration has been checked
	if !ip.IsValid() || optional || ip.Zone() != "" {
		return nil
	}
	family := syscall.AF_INET6
	var addr syscall.Sockaddr = &syscall.SockaddrInet6{Port: number, Addr: ip.As16()}
	if ip.Unmap().Is4() {
		family = syscall.AF_INET
		addr = &syscall.SockaddrInet4{Port: number, Addr: ip.As4()}
	}
	syscall.ForkLock.RLock() // no hook may inherit the socket
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Close(fd) }()
	_ = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	_ = syscall.SetsockoptInt(fd, syscall.IPPROTO_IPV6, syscall.IPV6_V6ONLY, 1) // fails for IPv4
	if err := syscall.Bind(fd, addr); err != nil {
		return fmt.Errorf("listen at %s: %w", net.JoinHostPort(host, port), err)
	}
	return nil
}
