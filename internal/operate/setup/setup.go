// Package setup generates the files that a new cluster needs: one folder for each node and one for
// each initial user.
//
//	ca/, client-ca/   the node and client CAs and all they have issued; store these securely
//	NODE/             configuration and certificate; on data nodes also password, users and
//	                  the key of an encrypted archive
//	NODE/reshard/     if the cluster replaces another: the credentials for the reshard
//	users/NAME/       the certificate, password and settings that a service connects with
//	removed-nodes/    the folders of former members
package setup

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"repld/internal/operate/certs"
)

// Node is one machine of the cluster.
type Node struct {
	Name, Host string
	Witness    bool     // votes, and holds no data
	Join       []string // hosts that a node added later asks for its peers
}

// Cluster describes the cluster to set up.
type Cluster struct {
	Name                           string
	Nodes                          []Node
	Users                          []User
	Dir                            string // output directory
	Port, ClientPort, SentinelPort int
	ForwardPort                    int // of client.forward_listen; 0 for none
	// NoClientCerts lets TCP clients log in with TLS and a password, without a certificate.
	NoClientCerts bool
	// InsecureClients makes [Cluster.ConnectionSettings] those for nodes with client.insecure.
	InsecureClients bool
	// NoSocket makes them those for an application that never runs beside a data node.
	NoSocket bool
	// Virtual IP of the active, with prefix length; "" for none.
	Address    string
	Archive    string    // URL that backups and the log go to; "" for none
	ExtraNames []string  // further names under which clients reach the active
	Rand       io.Reader // default crypto/rand

	// Values of archive.backup_every and archive.retain; "" omits the setting.
	BackupEvery, Retain string
	// ArchiveKey is the value of archive.key_file. If it is [ArchiveKeyFile], that file is written
	// with the key of From, or else with NewArchiveKey.
	ArchiveKey    string
	NewArchiveKey []byte

	Shards int // groups that divide the hash slots; 0 turns cluster mode off
	Copies int // data nodes of each of several shards; default 3, if there are that many
	// SyncPolicy is the value of sync.policy; "" omits the setting. Two data nodes need one (R41).
	SyncPolicy string

	// From is the cluster that this one replaces, or nil. It overrides Users and NoClientCerts.
	From *OldCluster
	// Rehearsal makes this a copy of From that can run beside it. It has the same credentials, but
	// does not know the archive or any address of From.
	Rehearsal bool
	// Authorities is a folder whose authorities are used instead of new ones, if From is nil.
	Authorities string
	// Instance names a second repld on each machine, which has [Paths] of its own; "" for none.
	Instance string

	// RedisServer means that the data nodes start as redis-server, whose arguments give them their
	// client port and password. The first node exists already.
	RedisServer bool

	adminPort int  // 0 for the default
	hasPeers  bool // also if only one node is left
	slotSpace string
	groups    []shard // nil unless there are several shards
}

// Default ports.
const (
	DefaultPort         = 7600
	DefaultClientPort   = 6379
	DefaultSentinelPort = 26379
	defaultAdminPort    = 7680
)

// AdminPort returns the port of admin.http.
func (c *Cluster) AdminPort() int { return cmp.Or(c.adminPort, defaultAdminPort) }

// Names of the files in a node's folder, beside NAME.crt and NAME.key.
const (
	ConfigFile   = "repld.yml"
	PasswordFile = "password"
	AddressFile  = "address.env" // for repld-address
	UsersFile    = "users.acl"
	ClientCAFile = "client-ca.crt"
)

// Names of the folders beside those of the nodes.
const (
	CADir       = "ca"
	ClientCADir = "client-ca"
	UsersDir    = "users"
)

// ParseNode parses NAME=HOST or NAME=HOST:witness. An IPv6 address needs brackets if a role
// follows.
func ParseNode(s string) (n Node, err error) {
	name, host, ok := strings.Cut(s, "=")
	if host, n.Witness = strings.CutSuffix(host, ":witness"); n.Witness || strings.HasPrefix(host, "[") {
		host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	}
	if !ok || name == "" || host == "" || strings.ContainsAny(host, " /\"'{}[]") || strings.Contains(host, ":") && net.ParseIP(host) == nil {
		return n, fmt.Errorf("%q: want NAME=HOST or NAME=HOST:witness, where HOST is the address that other nodes connect to", s)
	}
	n.Name, n.Host = name, host
	return n, nil
}

func checkName(name string) error {
	switch {
	case !certs.ValidNodeName(name):
		return fmt.Errorf("%q is not a valid node name (%s)", name, certs.NodeNameRule)
	case name == CADir || name == ClientCADir || name == UsersDir:
		return fmt.Errorf("no node can be named %s: the name is reserved for another folder", name)
	}
	return nil
}

// Check returns an error if the description is invalid or the nodes could not fail over
// automatically.
func (c *Cluster) Check() error {
	data, names, hosts := 0, map[string]bool{}, map[string]string{}
	for _, n := range c.Nodes {
		if err := checkName(n.Name); err != nil {
			return err
		}
		switch other := hosts[n.Host]; {
		case names[n.Name]:
			return fmt.Errorf("two nodes are named %s", n.Name)
		case other != "":
			return fmt.Errorf("%s and %s are both at %s: a failure of that machine would take down both", other, n.Name, n.Host)
		}
		names[n.Name], hosts[n.Host] = true, n.Name
		if !n.Witness {
			data++
		}
	}
	if c.Address != "" {
		if _, _, err := net.ParseCIDR(c.Address); err != nil {
			return fmt.Errorf("address %q: want a free address of the nodes' network with its prefix length, like 192.0.2.50/24", c.Address)
		}
	}
	switch {
	case c.ArchiveKey != "" && c.Archive == "":
		return errors.New("there is no archive to encrypt: add --archive URL")
	case data == 0:
		return errors.New("no node holds data: name at least one without :witness")
	case c.RedisServer && (len(c.Nodes) == 1 || c.Nodes[0].Witness):
		return errors.New("--redis-server needs the existing node first, then the new ones")
	case len(c.Nodes) == 2:
		return errors.New("two nodes cannot keep a majority when one fails: add a third data node, as c=HOST")
	case data == 1 && len(c.Nodes) > 1:
		return errors.New("a single data node has no standby to fail over to: add a data node, or remove the witnesses")
	case c.ForwardPort < 0 || c.ForwardPort > math.MaxUint16,
		c.ForwardPort != 0 && slices.Contains([]int{c.Port, c.ClientPort, c.SentinelPort, c.AdminPort()}, c.ForwardPort):
		return fmt.Errorf("--forward-port %d: want a port up to 65535 that nothing else uses, such as 6380", c.ForwardPort)
	}
	err := errors.Join(c.checkShards(data), checkUsers(c.Users), c.checkInstance(), c.checkFrom(),
		c.checkRehearsal(), c.checkPorts())
	if err != nil {
		return err
	}
	return c.checkCopies()
}

// dataNodes returns the number of nodes that are not witnesses.
func (c *Cluster) dataNodes() int {
	return len(slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return n.Witness }))
}

// HasPairs reports whether the cluster, or each of its shards, has two data nodes.
func (c *Cluster) HasPairs() bool { return cmp.Or(c.Copies, c.dataNodes()) == 2 }

// checkCopies refuses pairs unless the operator has chosen a policy for them (R41). With the
// default they could not fail over, and shrink can lose acknowledged writes.
func (c *Cluster) checkCopies() error {
	if !c.HasPairs() || c.SyncPolicy != "" {
		return nil
	}
	remedy := "name a third data node, as c=HOST without :witness"
	if c.Copies != 0 && c.dataNodes() == 2 {
		remedy += ", and use --copies 3"
	} else if c.Copies != 0 {
		remedy = "give each shard a third data node with --copies 3"
	}
	return fmt.Errorf("with two data nodes, writes are on one disk while either is down, and are "+
		"lost with that disk: %s, or accept that with --allow-one-copy", remedy)
}

func (c *Cluster) checkPorts() error {
	check := func(flag string, port, usual int) error {
		if port < 1 || port > math.MaxUint16 {
			return fmt.Errorf("--%s %d: want a port from 1 to 65535, such as %d", flag, port, usual)
		}
		return nil
	}
	err := check("port", c.Port, DefaultPort)
	if c.RedisServer { // its redis.conf has the ports for clients
		return err
	}
	return errors.Join(err, check("client-port", c.ClientPort, DefaultClientPort),
		check("sentinel-port", c.SentinelPort, DefaultSentinelPort))
}

// WriteFiles creates all files. It does not overwrite existing ones.
func (c *Cluster) WriteFiles() error {
	c.inheritSettings()
	if err := c.Check(); err != nil {
		return err
	}
	if c.Rand == nil {
		c.Rand = rand.Reader
	}
	if err := c.placeShards(); err != nil {
		return err
	}
	if c.Relocates() {
		c.keepSlots()
	}
	access, err := c.writeAccess()
	if err != nil {
		return err
	}
	if err := c.addArchiveKey(access); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		config, err := c.NodeConfig(n)
		if err != nil {
			return err
		}
		if err := c.writeNode(n, files{ConfigFile: config}, access); err != nil {
			return fmt.Errorf("node %s: %w", n.Name, err)
		}
	}
	return nil
}

// writeAccess creates the authorities and the folders of the users. It returns the files that all
// data nodes share.
func (c *Cluster) writeAccess() (files, error) {
	if c.From != nil {
		return c.inheritAccess()
	}
	if err := c.writeAuthority(CADir); err != nil {
		return nil, err
	}
	if c.RedisServer {
		return files{}, nil
	}
	return c.writeUsers()
}

// writeNode creates a node's folder with the files in own. access holds the client authentication
// files that all data nodes share.
func (c *Cluster) writeNode(n Node, own, access files) error {
	if !n.Witness {
		maps.Copy(own, access)
	}
	r := c.certRequest(CADir, n.Name)
	r.Hosts = append([]string{n.Host}, c.ExtraNames...)
	if shared, _, err := net.ParseCIDR(c.Address); err == nil {
		r.Hosts = append(r.Hosts, shared.String())
		if !n.Witness && own[AddressFile] == nil {
			own[AddressFile] = []byte("ADDRESS=" + c.Address + "\n")
		}
	}
	if err := own.addCertificate(r); err != nil {
		return err
	}
	return c.writeFolder(n.Name, own)
}

// certRequest returns a certificate request for the CA in the given folder. It uses P-256, which
// clients in all languages support.
func (c *Cluster) certRequest(authority, name string) certs.Request {
	return certs.Request{Dir: filepath.Join(c.Dir, authority), Cluster: c.Name, Clients: authority == ClientCADir, Node: name, Algorithm: certs.P256, Rand: c.Rand}
}

// addCertificate adds the key and certificate that r requests. The CA's folder keeps a copy, which
// renewal needs.
func (f files) addCertificate(r certs.Request) (err error) {
	issue := certs.Issue
	if _, err := os.Stat(filepath.Join(r.Dir, r.Node+".key")); err == nil {
		issue = certs.Renew // an interrupted AddNode left the key
	}
	if _, err := issue(r); err != nil {
		return err
	}
	for _, name := range []string{r.Node + ".key", r.Node + ".crt"} {
		if f[name], err = os.ReadFile(filepath.Join(r.Dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// writeFolder creates a folder with the files in own and the node CA's certificate.
func (c *Cluster) writeFolder(name string, own files) (err error) {
	if own[certs.CACert], err = os.ReadFile(filepath.Join(c.Dir, CADir, certs.CACert)); err != nil {
		return err
	}
	return own.writeTo(filepath.Join(c.Dir, name))
}
