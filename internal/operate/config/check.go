package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"repld/internal/operate/certs"
	"repld/internal/operate/settings"
)

const (
	defaultListen   = "127.0.0.1:7600"
	maxSocketPath   = 107 // sun_path of Linux without the final zero
	maxPasswordFile = 4 << 10
	maxACLFile      = 1 << 20
	minBulk         = settings.Size(1 << 10)
	maxBulk         = settings.Size(512 << 20)
	minSegment      = settings.Size(4 << 10)  // limit of package wal
	minMemtable     = settings.Size(64 << 10) // limits of package kv
	maxMemtable     = settings.Size(1 << 30)
	minWriteRows    = 100_000
)

var clusterPattern = regexp.MustCompile(`^[a-z0-9-]{1,32}$`)

// deriveDefaults fills in the defaults that depend on other settings.
func (c *Config) deriveDefaults() {
	if c.Listen == "" {
		c.Listen = defaultListen
		if own := c.Self(); own.Addr != "" {
			c.Listen = own.Addr
		}
	}
	if c.Announce == "" {
		c.Announce = c.Listen
	}
	if c.Data != "" {
		c.Client.Socket = pathOrDefault(c.Client.Socket, c.Data, "client.sock")
		c.Admin.Socket = pathOrDefault(c.Admin.Socket, c.Data, "admin.sock")
	}
	if c.Client.OutputLimit == 0 {
		c.Client.OutputLimit = c.Client.MaxBulk + 64<<20
	}
	if len(c.Sync.Members) == 0 {
		for _, p := range c.DataNodes() {
			c.Sync.Members = append(c.Sync.Members, p.Name)
		}
	}
	c.setDefaultTokenStore()
	// Also if all other peers are witnesses: a data node that joins later must count (R41).
	if c.sources["sync.k"].kind == "default" && len(c.Peers) > 1 {
		c.Sync.K = 1
	}
}

func pathOrDefault(path, dir, name string) string {
	if path != "" {
		return path
	}
	return filepath.Join(dir, name)
}

// check reports every contradiction, not only the first.
func (c *Config) check(p *problems, read MembersReader) {
	c.checkNames(p)
	c.checkAddresses(p)
	c.checkPeers(p)
	c.checkTLS(p)
	c.checkClientExposure(p)
	c.checkMode(p)
	c.checkSockets(p)
	c.checkClient(p)
	c.checkBind(p)
	c.checkSlots(p)
	if c.HasToJoin() {
		return // the remaining checks depend on the invitation
	}
	c.checkSync(p)
	c.checkToken(p)
	c.checkWitness(p)
	c.checkSentinel(p)
	c.checkFailover(p)
	c.checkLogShipping(p)
	c.checkSizes(p)
	c.checkEviction(p)
	c.checkUnused(p)
	c.checkTakeOver(p, read)
	c.checkSafety(p)
}

// checkSizes rejects sizes that the log or the state store would reject.
func (c *Config) checkSizes(p *problems) {
	if c.WAL.SegmentSize < minSegment {
		c.reportError(p, "wal.segment_size", "%v is less than %v", c.WAL.SegmentSize, minSegment)
	}
	if m := c.State.Memtable; m < minMemtable || m > maxMemtable {
		c.reportError(p, "state.memtable", "%v is not between %v and %v", m, minMemtable, maxMemtable)
	}
	if rows := c.Limits.WriteRows; rows < minWriteRows {
		c.reportError(p, "limits.write_rows", "%d is less than %d, which the node's own writes may need", rows, minWriteRows)
	}
	if c.Checkpoints.Count < 1 {
		c.reportError(p, "checkpoints.count", "%d has to be at least 1", c.Checkpoints.Count)
	}
}

// checkLogShipping requires a log-shipping standby to be a separate cluster, because it cannot
// fence the source cluster (R2, R11).
func (c *Config) checkLogShipping(p *problems) {
	switch {
	case c.Ship.URL == "" && c.Ship.Of != "":
		c.reportError(p, "ship.of", "has no effect without ship.url")
	case c.Ship.URL == "":
	case c.Ship.Of == "":
		c.reportError(p, "ship.of", "has to be set to the name of the cluster that writes the archive")
	case c.Ship.Of == c.Cluster:
		c.reportError(p, "ship.of", "is this node's own cluster, %s: a log-shipping standby needs a different cluster name, so that the two cannot be confused", c.Cluster)
	case len(c.Peers) > 0:
		c.reportError(p, "ship.url", "cannot be used on a node with peers")
	}
}

// reportError records an invalid setting, unless the value has already failed to parse or comes
// from the invitation.
func (c *Config) reportError(p *problems, key, format string, args ...any) {
	if p.unparsed[key] || c.fromInvitation(key) {
		return
	}
	p.add(key, c.sources[key], format, args...)
}

// reportWarning records a setting that has no effect or cannot serve its purpose. For
// compatibility, a node still starts, with a warning. A strict check rejects it.
func (c *Config) reportWarning(p *problems, key, format string, args ...any) {
	if !p.unparsed[key] && !c.fromInvitation(key) {
		from := c.sources[key]
		p.warnings = append(p.warnings, Problem{Key: key, Place: from.String(), Message: fmt.Sprintf(format, args...), line: from.line})
	}
}

// reportMissing records a required setting that is absent or empty. An unset template variable
// produces an empty value.
func (c *Config) reportMissing(p *problems, key string) {
	if c.sources[key].kind == "default" {
		c.reportError(p, key, "has to be set")
	} else {
		c.reportError(p, key, "is empty, and has to be set")
	}
}

func (c *Config) checkNames(p *problems) {
	switch {
	case c.Cluster == "":
		c.reportMissing(p, "cluster")
	case !clusterPattern.MatchString(c.Cluster):
		c.reportError(p, "cluster", "%q is not a valid name (a-z, 0-9 and -, at most 32 characters)", c.Cluster)
	}
	switch {
	case c.Node == "":
		c.reportMissing(p, "node")
	case !certs.ValidNodeName(c.Node):
		c.reportError(p, "node", "%q is not a valid name (%s)", c.Node, certs.NodeNameRule)
	}
	if c.Data == "" {
		c.reportMissing(p, "data")
	}
}

func (c *Config) checkAddresses(p *problems) {
	for _, x := range []namedAddr{
		{"listen", c.Listen}, {"announce", c.Announce}, {"client.tcp", c.Client.TCP}, {"client.forward_listen", c.Client.ForwardListen},
		{"client.announce", c.Client.Announce}, {"admin.http", c.Admin.HTTP}, {"sentinel.listen", c.Sentinel.Listen}, {"sentinel.announce", c.Sentinel.Announce},
		{"heartbeat.listen", c.Heartbeat.Listen},
	} {
		if c.sources[x.key].kind == "default" || x.addr == "" {
			continue
		}
		if err := checkAddr(x.addr); err != nil {
			c.reportError(p, x.key, "%v", err)
		}
	}
}

func checkAddr(addr string) error {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("%q is not host:port", addr)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("%q has no port between 1 and 65535", addr)
	}
	return nil
}

func (c *Config) checkPeers(p *problems) {
	if len(c.Peers) == 0 {
		return
	}
	names, addrs := map[string]int{}, map[string]string{}
	for i, peer := range c.Peers {
		switch {
		case !certs.ValidNodeName(peer.Name):
			c.reportError(p, "peers", "entry %d: name %q is not a valid name (%s)", i+1, peer.Name, certs.NodeNameRule)
		case names[peer.Name] > 0:
			c.reportError(p, "peers", "entries %d and %d have the same name %s", names[peer.Name], i+1, peer.Name)
		default:
			names[peer.Name] = i + 1
		}
		for _, addr := range peer.addrs() {
			if err := checkAddr(addr); err != nil {
				c.reportError(p, "peers", "entry %d: addr %v", i+1, err)
			} else if other, twice := addrs[addr]; twice {
				c.reportError(p, "peers", "%s and %s have the same address %s", other, peer.Name, addr)
			} else {
				addrs[addr] = peer.Name
			}
		}
		if len(peer.More) > 0 && peer.Heartbeat != "" {
			c.reportError(p, "peers", "%s has several addresses, which all carry heartbeats: remove its heartbeat key", peer.Name)
		}
	}
	if c.Node != "" && names[c.Node] == 0 {
		c.reportError(p, "peers", "this node, %s, is missing: list every node, so that the list is the same on all of them", c.Node)
	}
	if own := c.Self(); names[c.Node] > 0 && (own.Role == RoleWitness) != (c.Role == RoleWitness) {
		c.reportError(p, "peers", "says that the role of %s is %s, but role is %s", c.Node, cmp.Or(own.Role, RoleData), c.Role)
	}
	if len(c.Self().More) > 0 && !isWildcardAddr(c.Listen) {
		c.reportError(p, "listen", "this node has several addresses in peers, but would listen only on %s: set listen: \":PORT\"", c.Listen)
	}
	if len(c.DataNodes()) == 0 {
		c.reportError(p, "peers", "all nodes are witnesses: at least one must hold data")
	}
	if own := c.Self(); names[c.Node] > 0 && own.Mode != "" && own.Mode != c.Mode {
		c.reportError(p, "peers", "says that %s is %s, but mode is %s", c.Node, own.Mode, c.Mode)
	}
}

// checkTLS requires a node with peers to set exactly one of tls and insecure.
func (c *Config) checkTLS(p *problems) {
	for _, x := range []struct{ key, path string }{{"tls.ca", c.TLS.CA}, {"tls.cert", c.TLS.Cert}, {"tls.key", c.TLS.Key}} {
		if c.TLS.Enabled() && x.path == "" {
			c.reportError(p, x.key, "has to be set: TLS between nodes needs ca, cert and key")
		}
	}
	switch {
	case c.TLS.Enabled() && c.Insecure:
		c.reportError(p, "insecure", "contradicts tls: traffic between nodes is either encrypted or in plain text")
	case len(c.Peers)+len(c.Join) > 0 && !c.TLS.Enabled() && !c.Insecure && !p.unparsed["insecure"]:
		c.reportError(p, "tls", "has to be set: nodes authenticate each other with certificates (see replctl certs); or set `insecure: true` to use plain text on a trusted network")
	}
}

func (c *Config) checkMode(p *problems) {
	if c.Mode == settings.ModeLagged && c.ApplyDelay == 0 && !p.unparsed["apply_delay"] {
		c.reportError(p, "mode", "lagged needs apply_delay greater than zero")
	}
	if c.Mode == settings.ModeHot && c.ApplyDelay > 0 {
		c.reportError(p, "apply_delay", "%v contradicts mode hot, which applies writes immediately: set mode: lagged", c.ApplyDelay)
	}
}

// checkSync validates the sync set. The active never counts toward k, so k can be at most the
// number of other members.
func (c *Config) checkSync(p *problems) {
	data := c.DataNodes()
	known := func(name string) bool {
		return slices.ContainsFunc(data, func(x Peer) bool { return x.Name == name })
	}
	members := map[string]bool{}
	for _, m := range c.Sync.Members {
		if !known(m) && c.sources["sync.members"].kind != "default" {
			c.reportError(p, "sync.members", "%q is not among the peers that hold data", m)
		}
		if members[m] && c.sources["sync.members"].kind != "default" {
			c.reportError(p, "sync.members", "%q is listed twice", m)
		}
		members[m] = true
	}
	maxK := len(members)
	if members[c.Node] || (maxK > 0 && maxK == len(data)) {
		maxK-- // exclude the active: this node or, on a witness, one of the data nodes
	}
	switch {
	case c.Sync.K < 0:
		c.reportError(p, "sync.k", "%d is negative", c.Sync.K)
	case c.Sync.K > maxK && !c.awaitsFirstStandby():
		c.reportError(p, "sync.k", "%d standbys can never acknowledge a write: the active does not count, which leaves %d of the %d members", c.Sync.K, maxK, len(members))
	}
	if c.Sync.Policy == settings.PolicyShrink && !c.Token.IsShared() {
		c.reportError(p, "sync.policy", "shrink needs token.store raft or etcd, or token.shared: true: without a shared token store, a node being promoted cannot know that the sync set was reduced (R6)")
	}
	if c.Sync.Policy == settings.PolicyBlock && c.sources["sync.shrink_after"].kind != "default" {
		c.reportWarning(p, "sync.shrink_after", "has no effect with sync.policy block")
	}
}

// awaitsFirstStandby reports whether the default of sync.k applies only once a data node is added.
func (c *Config) awaitsFirstStandby() bool {
	return c.sources["sync.k"].kind == "default" && c.Sync.K > 0 && len(c.DataNodes()) < 2
}

func (c *Config) checkSockets(p *problems) {
	for _, x := range []struct{ key, path string }{{"client.socket", c.Client.Socket}, {"admin.socket", c.Admin.Socket}} {
		// In place of Redis, only replctl uses the default sockets, and it accepts long paths.
		private := c.sources["data"].kind == "translated" && c.sources[x.key].kind == "default"
		if len(x.path) > maxSocketPath && !private {
			c.reportError(p, x.key, "%s has %d bytes; Linux allows %d for a socket: choose a shorter path", x.path, len(x.path), maxSocketPath)
		}
	}
	if c.Client.Socket != "" && c.Client.Socket == c.Admin.Socket {
		c.reportError(p, "admin.socket", "is the same path as client.socket, %s", c.Client.Socket)
	}
	listeners := map[string]string{}
	for _, x := range []namedAddr{
		{"listen", c.Listen}, {"heartbeat.listen", c.Heartbeat.Listen}, {"client.tcp", c.Client.TCP},
		{"client.forward_listen", c.Client.ForwardListen}, {"admin.http", c.Admin.HTTP}, {"sentinel.listen", c.Sentinel.Listen},
	} {
		if x.addr == "" || (x.key == "listen" && len(c.Peers) == 0) {
			continue
		}
		if other, taken := listeners[x.addr]; taken {
			c.reportError(p, x.key, "is the same address as %s, %s", other, x.addr)
		}
		listeners[x.addr] = x.key
	}
}

func (c *Config) checkClient(p *problems) {
	if strings.Trim(c.Client.Events, "KEg$lshzxetdnmA") != "" {
		c.reportError(p, "client.events", "%q may contain only the letters KEg$lshzxetdnmA", c.Client.Events)
	}
	if !redisVersionPattern.MatchString(c.Client.RedisVersion) {
		c.reportError(p, "client.redis_version", "%q has to be three numbers below 100, such as 7.0.15", c.Client.RedisVersion)
	}
	if c.Client.MaxClients <= 0 {
		c.reportError(p, "client.max_clients", "%d has to be more than zero", c.Client.MaxClients)
	}
	if c.Client.MaxBulk > maxBulk || c.Client.MaxBulk < minBulk {
		c.reportError(p, "client.max_bulk", "%v is not between %v and %v", c.Client.MaxBulk, minBulk, maxBulk)
	}
	if c.Client.OutputLimit < c.Client.MaxBulk {
		c.reportError(p, "client.output_limit", "%v is less than client.max_bulk %v: a client that reads such a value would be disconnected", c.Client.OutputLimit, c.Client.MaxBulk)
	}
	needsLogin := !c.Client.RequiresLogin() && c.Client.ProtectedMode == ProtectedStrict
	for _, l := range c.Client.tcpListeners() {
		if needsLogin && !isLoopback(l.addr) {
			c.reportError(p, l.key, "%s can be reached from other hosts: set client.password_file or client.acl_file, or listen on 127.0.0.1", l.addr)
		}
	}
}

// checkClientExposure requires TLS, or an explicit opt-out, for a client port that other hosts can
// reach.
func (c *Config) checkClientExposure(p *problems) {
	cl := c.Client
	checkServerTLS(c, p, "client", cl.TLSCert, cl.TLSKey, cl.TLSCA)
	if cl.TLSCert != "" && cl.tcpListeners() == nil {
		c.reportError(p, "client.tls_cert", "has no effect without client.tcp")
	}
	if cl.TLSCert != "" && cl.Insecure {
		c.reportError(p, "client.insecure", "contradicts client.tls_cert: clients over TCP are either encrypted or in plain text")
	}
	for _, l := range cl.tcpListeners() {
		if cl.TLSCert == "" && !cl.Insecure && !isLoopback(l.addr) {
			c.reportError(p, l.key, "%s can be reached from other hosts: set client.tls_cert and client.tls_key, or set `insecure: true` in client to send passwords and data in plain text on a trusted network", l.addr)
		}
	}
	for _, x := range c.Programs() {
		if !filepath.IsAbs(x.Path) {
			c.reportError(p, x.Key, "%q is not an absolute path", x.Path)
		}
	}
}

// Program is an executable named by a setting.
type Program struct{ Key, Path string }

// Programs returns the configured hook and drill executables.
func (c *Config) Programs() (all []Program) {
	for _, x := range []struct {
		key     string
		command []string
	}{{"hooks.on_role_change", c.Hooks.OnRoleChange}, {"hooks.on_alarm", c.Hooks.OnAlarm}, {"hooks.pre_promote", c.Hooks.PrePromote}, {"drill.command", c.Drill.Command}} {
		if len(x.command) > 0 {
			all = append(all, Program{x.key, x.command[0]})
		}
	}
	return all
}

// checkPrograms reports programs that cannot be run. A pre_promote hook that cannot be run would
// block every promotion.
func (c *Config) checkPrograms(p *problems) {
	if c.Role == RoleWitness {
		return // a witness runs none
	}
	for _, x := range c.Programs() {
		if !filepath.IsAbs(x.Path) {
			continue // already reported
		}
		if _, err := exec.LookPath(x.Path); err != nil {
			c.reportWarning(p, x.Key, "%s cannot be run: %v", x.Path, errors.Unwrap(err))
		}
	}
}

// checkServerTLS validates tls_cert, tls_key and tls_ca in the section of a client listener.
func checkServerTLS(c *Config, p *problems, section, cert, key, ca string) {
	if (cert == "") != (key == "") {
		c.reportError(p, section+".tls_cert", "%s.tls_cert and %[1]s.tls_key must be set together", section)
	}
	if ca != "" && cert == "" {
		c.reportError(p, section+".tls_ca", "has no effect without %s.tls_cert", section)
	}
}

// isLoopback reports whether only this host can connect to addr. A name is not resolved: only
// localhost is known.
func isLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return true // reported already
	}
	ip := net.ParseIP(host)
	return host == "localhost" || (ip != nil && ip.IsLoopback())
}

var redisVersionPattern = regexp.MustCompile(`^\d\d?(\.\d\d?){2}$`)
