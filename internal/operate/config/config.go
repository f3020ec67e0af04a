package config

import (
	"io/fs"
	"time"

	"go.yaml.in/yaml/v3"

	"repld/internal/operate/settings"
)

// Role says whether a node holds data.
type Role string

// Roles of a node.
const (
	RoleData    Role = "data"    // holds the state; may become active
	RoleWitness Role = "witness" // votes on the token and answers heartbeats; holds no data
)

// Token stores.
const (
	StoreFile = "file" // in each node's directory, or in a shared one
	StoreRaft = "raft" // replicated among the nodes and witnesses
	StoreEtcd = "etcd" // in an etcd cluster
)

// Config holds all settings of one repld process. Sizes are in bytes, and paths are absolute after
// Load.
type Config struct {
	Cluster  string   `key:"cluster" doc:"name of the cluster, the same on every node (a-z, 0-9, -, at most 32)"`
	Node     string   `key:"node" doc:"name of this node, unique in the cluster, like a, db_1 or db1.example.com (a-z, 0-9, -, _ and ., at most 63)"`
	Data     string   `key:"data" kind:"path" doc:"directory for this node's log and state; each node needs its own"`
	Listen   string   `key:"listen" doc:"address that the other nodes connect to (default: this node's own address in peers, else 127.0.0.1:7600)"`
	Announce string   `key:"announce" doc:"address to display, if it differs from listen"`
	Peers    []Peer   `key:"peers" doc:"all nodes of the cluster, including this one; use the same list on every node; as a flag: a=host:port,b=host:port"`
	Join     []string `key:"join" doc:"alternative to peers, after replctl node add: addresses of data nodes from which to fetch the peer list and the cluster-wide settings"`
	Insecure bool     `key:"insecure" default:"false" doc:"allow plain-text traffic between nodes; required if peers is set without tls"`

	Role Role `key:"role" default:"data" oneof:"data witness" doc:"data or witness; a witness votes in elections but holds no data and serves no clients"`

	settings.Apply

	Slots     string `key:"slots" doc:"hash slots of the group, which turn on the Redis Cluster protocol; 0-16383 for a single group"`
	SlotSpace string `key:"slot_space" doc:"id shared by the groups that divide the hash slots; the same on every node, and never changed"`

	TLS       TLS                `key:"tls"`
	Sync      settings.Sync      `key:"sync"`
	Token     Token              `key:"token"`
	Client    Client             `key:"client"`
	Sentinel  Sentinel           `key:"sentinel"`
	Admin     Admin              `key:"admin"`
	Hooks     settings.Hooks     `key:"hooks"`
	Log       Log                `key:"log"`
	WAL       settings.WAL       `key:"wal"`
	State     settings.State     `key:"state"`
	Limits    settings.Limits    `key:"limits"`
	Evict     settings.Evict     `key:"evict"`
	Heartbeat settings.Heartbeat `key:"heartbeat"`
	Failover  settings.Failover  `key:"failover"`
	Probe     settings.Probe     `key:"probe"`
	Disk      settings.Disk      `key:"disk"`
	Scrub     settings.Scrub     `key:"scrub"`
	Verify    settings.Verify    `key:"verify"`

	Objectives settings.Objectives `key:"objectives"`
	Drill      settings.Drill      `key:"drill"`

	Stop    Shutdown         `key:"stop"`
	Archive settings.Archive `key:"archive"`

	Checkpoints settings.Checkpoints `key:"checkpoints"`
	Ship        settings.Ship        `key:"ship"`

	// FileDir is the absolute path of the configuration file's directory; "" without a file.
	FileDir string `key:"-"`
	file    string `key:"-"` // its own absolute path
	// Group is the name of the group that these settings apply to.
	Group string `key:"-"`
	// AllGroups are the names of all entries in the groups list, also in the settings of one entry.
	AllGroups []string `key:"-"`
	// HasNodeList reports whether the group's entry lists its data nodes.
	HasNodeList bool `key:"-"`
	// GroupSize is the number of nodes and witnesses in the entry of a sharded group.
	GroupSize int `key:"-"`
	// Groups holds the settings of each entry in the groups list, if there is one.
	Groups []*Config `key:"-"`

	// Warnings lists non-fatal problems to log.
	Warnings []string `key:"-"`
	// SecurityWarnings lists the warnings about unauthorized access. They raise an alarm.
	SecurityWarnings []string `key:"-"`

	groupArchive settings.Archive // Archive of a group, also if this node is its witness
	// firstNodes and firstWitnesses are the lists in the entry of a sharded group.
	firstNodes, firstWitnesses []string

	clientHost string            // this node's client address in peers, if the group has moved
	groupsYAML *yaml.Node        // the groups list as written in the file
	sources    map[string]source // key → where its value came from
}

// Peer is one node of the cluster.
type Peer struct {
	Name string   // matches the peer's `node` setting
	Addr string   // host:port that the other nodes connect to
	More []string // addresses on other networks, if addr is a list
	// Client host:port or socket path, to which other nodes refer clients; may be empty.
	Client string
	// Heartbeat is the host:port of the peer's heartbeat.listen. If it is empty, Addr is used.
	Heartbeat string
	Mode      settings.ApplyMode // the peer's `mode`, shown until it is reached; may be empty
	Role      Role               // the peer's `role`; empty means data
}

// addrs returns all addresses of the peer.
func (p Peer) addrs() []string { return append([]string{p.Addr}, p.More...) }

// TLS configures mutual TLS between nodes. The PEM files come from replctl certs or from an
// external CA.
type TLS struct {
	CA   string `key:"ca" kind:"path" doc:"CA certificates that nodes trust"`
	Cert string `key:"cert" kind:"path" doc:"certificate of this node; it must contain the node's name"`
	Key  string `key:"key" kind:"path" doc:"private key of this node, mode 0600"`
}

// Enabled reports whether nodes use TLS.
func (t TLS) Enabled() bool { return t != TLS{} }

// Token configures the store of the epoch token.
type Token struct {
	Store    string        `key:"store" default:"file" oneof:"file raft etcd" doc:"where the token (leader lock) is stored: file, raft (embedded; needs at least three nodes, including witnesses) or etcd; if unset, it is raft with three voters and either automatic failover or a witness"`
	Path     string        `key:"path" kind:"path" doc:"for file: an existing directory for the token files (default: in DATA)"`
	Shared   bool          `key:"shared" default:"false" doc:"for file: path is on storage that all nodes share"`
	Election time.Duration `key:"election" default:"600ms" doc:"for raft: election timeout of the token store; 600ms grows with heartbeat.suspect and failover.lease, and any other value is fixed"`
	Etcd     Etcd          `key:"etcd"`
}

// Etcd configures the connection to the etcd cluster that stores the token.
type Etcd struct {
	Endpoints    []string `key:"endpoints" doc:"addresses of the etcd cluster, like https://192.0.2.21:2379"`
	Prefix       string   `key:"prefix" default:"/repld" doc:"the token is the key PREFIX/CLUSTER/GROUP/token"`
	User         string   `key:"user" doc:"name to authenticate with (default: none)"`
	PasswordFile string   `key:"password_file" kind:"path" doc:"file with the user's password, mode 0600"`
	CA           string   `key:"ca" kind:"path" doc:"certificate authority of the etcd servers (default: that of the system)"`
	Cert         string   `key:"cert" kind:"path" doc:"client certificate for etcd (default: none)"`
	Key          string   `key:"key" kind:"path" doc:"private key of cert"`

	// Password is the content of PasswordFile without the line end.
	Password string `key:"-"`
}

// IsShared reports whether all nodes see the same token, so that a node being promoted knows of any
// change to the sync set.
func (t *Token) IsShared() bool { return t.Store != StoreFile || t.Shared }

// Client configures the Redis protocol server.
type Client struct {
	Socket          string         `key:"socket" kind:"path" doc:"unix socket for clients (default: DATA/client.sock)"`
	SocketMode      fs.FileMode    `key:"socket_mode" default:"0660" doc:"permissions of the socket, octal"`
	TCP             string         `key:"tcp" doc:"host:port for clients over TCP (default: none)"`
	Bind            []string       `key:"bind" doc:"IP addresses at which tcp and forward_listen, given as :port, listen; one with a leading - may be absent (default: all)"`
	ProtectedMode   string         `key:"protected_mode" default:"strict" oneof:"strict on off" doc:"without a password or users, a TCP address that other hosts can reach is an error (strict), serves only loopback clients (on), or serves everyone (off)"`
	Announce        string         `key:"announce" doc:"host:port, or :port, to which cluster clients are sent, if tcp is mapped to another address (default: client in peers, or tcp)"`
	TLSCert         string         `key:"tls_cert" kind:"path" doc:"server certificate for TCP clients; TLS 1.2 or newer"`
	TLSKey          string         `key:"tls_key" kind:"path" doc:"private key of tls_cert, mode 0600"`
	TLSCA           string         `key:"tls_ca" kind:"path" doc:"CA of the certificates that TCP clients must present (default: no client certificates)"`
	TLSIssuers      string         `key:"tls_issuers" kind:"path" doc:"CAs that complete the chain of a tls_cert that has only one certificate"`
	Insecure        bool           `key:"insecure" default:"false" doc:"allow plain-text TCP clients; required without TLS if other hosts can connect"`
	PasswordFile    string         `key:"password_file" kind:"path" doc:"file with the password that clients must send, mode 0600"`
	ACLFile         string         `key:"acl_file" kind:"path" doc:"file with users and permissions in Redis ACL syntax, mode 0600 (default: only the user default exists)"`
	ReplicatedUsers bool           `key:"replicated_users" default:"false" doc:"admit the users that ACL SETUSER and replctl user store in the group, and accept these commands"`
	RemoveCopied    bool           `key:"remove_copied_users" default:"true" doc:"refuse and remove the replicated users that replctl restore --as has copied from another cluster"`
	DefaultHistory  bool           `key:"default_history" default:"true" doc:"let the user default read the change feed, unless acl_file defines that user; off in place of Redis"`
	Users           []string       `key:"users" doc:"system users, by name or id, that may connect to the socket (default: all that its permissions allow)"`
	Groups          []string       `key:"groups" doc:"system groups, by name or id, that may connect to the socket; only a process's primary group counts"`
	Shutdown        bool           `key:"allow_shutdown" default:"false" doc:"let clients stop the node with SHUTDOWN"`
	DebugSleep      bool           `key:"debug_sleep" default:"true" doc:"let clients occupy their connection with DEBUG SLEEP, as test suites do"`
	RedisVersion    string         `key:"redis_version" default:"7.4.0" doc:"version of Redis that clients are told; where versions differ, repld answers like this one"`
	MaxClients      int            `key:"max_clients" default:"10000" doc:"maximum number of connections, for TCP and the socket each; reduced to fit the open file limit"`
	IdleTimeout     time.Duration  `key:"idle_timeout" default:"0s" zero:"ok" doc:"close a connection after this idle time; 0s: never"`
	MaxBulk         settings.Size  `key:"max_bulk" default:"512MiB" doc:"largest value a client may send"`
	OutputLimit     settings.Size  `key:"output_limit" default:"auto" doc:"size of unread replies at which a client is disconnected (default: 64MiB more than max_bulk)"`
	Reads           settings.Reads `key:"reads" default:"linearizable" oneof:"linearizable confirmed lease local" doc:"read consistency on the active: linearizable (or confirmed) asks a standby, lease trusts the clocks, local does not check"`
	Forward         string         `key:"forward" default:"off" oneof:"off on" doc:"on: while this node is a standby, forward commands from the unix socket to the active"`
	ForwardListen   string         `key:"forward_listen" doc:"host:port for TCP clients whose commands are forwarded while this node is a standby; has the TLS settings and users of tcp (default: none)"`
	ForwardWait     time.Duration  `key:"forward_wait" default:"10s" doc:"how long a forwarded command, or one of a replicated user, waits for an active"`
	StandbyReads    bool           `key:"standby_reads" default:"false" doc:"answer reads while this node is a standby (they may be stale)"`
	StandbyLease    bool           `key:"standby_lease" default:"false" doc:"answer linearizable reads on a standby that every commit needs, instead of forwarding them; set it on the active too"`
	AddressFrom     string         `key:"address_from" kind:"path" doc:"socket of repld-address, which assigns a virtual IP address to the active's host (default: none)"`
	Events          string         `key:"events" doc:"keyspace events to publish until a client sets notify-keyspace-events, in Redis syntax (default: none)"`

	// Password is the content of PasswordFile without the line end, ACL that of ACLFile.
	Password Secret `key:"-"`
	ACL      Secret `key:"-"`
}

// namedAddr is the value of a setting that holds an address.
type namedAddr struct{ key, addr string }

// tcpListeners returns the addresses that are set for clients over TCP.
func (c *Client) tcpListeners() (list []namedAddr) {
	for _, x := range []namedAddr{{"client.tcp", c.TCP}, {"client.forward_listen", c.ForwardListen}} {
		if x.addr != "" {
			list = append(list, x)
		}
	}
	return list
}

// Sentinel is the Sentinel API, by which Redis clients find the active.
type Sentinel struct {
	Listen       string `key:"listen" doc:"host:port of the Sentinel API (default: none; clients expect port 26379)"`
	Name         string `key:"name" doc:"master name that Sentinel clients use (default: the group name, or the cluster name for the default group)"`
	Announce     string `key:"announce" doc:"host:port of this node's Sentinel API as clients reach it (default: listen)"`
	PasswordFile string `key:"password_file" kind:"path" doc:"file with the password that Sentinel clients must send, mode 0600 (default: no password)"`

	TLSCert  string `key:"tls_cert" kind:"path" doc:"server certificate for Sentinel clients; may be the same as client.tls_cert, as most clients use TLS for both or neither (default: plain text)"`
	TLSKey   string `key:"tls_key" kind:"path" doc:"private key of tls_cert, mode 0600"`
	TLSCA    string `key:"tls_ca" kind:"path" doc:"CA of the certificates that Sentinel clients must present (default: no client certificates)"`
	Failover bool   `key:"failover" doc:"allow any client of the Sentinel API to start a switchover with SENTINEL FAILOVER"`

	// Password is the content of PasswordFile without the line end.
	Password Secret `key:"-"`
}

// Admin configures the admin API.
type Admin struct {
	Socket string      `key:"socket" kind:"path" doc:"unix socket of the admin API (default: DATA/admin.sock)"`
	Mode   fs.FileMode `key:"socket_mode" default:"0600" doc:"permissions of the socket, octal; anyone who can open it can administer the node"`
	Users  []string    `key:"users" doc:"system users, by name or id, that may connect to the socket (default: all that its permissions allow)"`
	Groups []string    `key:"groups" doc:"system groups, by name or id, that may connect to the socket; only a process's primary group counts"`
	HTTP   string      `key:"http" doc:"host:port for the status page, health checks and metrics, which need no password (default: none)"`
}

// Log configures diagnostic logging, not the write-ahead log.
type Log struct {
	Level  string `key:"level" default:"info" oneof:"debug info warn error" doc:"minimum log level; reloaded on SIGHUP"`
	Format string `key:"format" default:"text" oneof:"text json" doc:"text or json, on standard error"`
}

// Shutdown configures graceful shutdown.
type Shutdown struct {
	Timeout time.Duration `key:"timeout" default:"30s" doc:"how long SIGTERM may take to finish requests and flush before the process exits hard; unless it is set, a save in place of Redis goes on while it makes progress"`
}

// HasStopTimeout reports whether the operator has set stop.timeout.
func (c *Config) HasStopTimeout() bool { return c.sources["stop.timeout"].kind != "default" }

// OtherPeers returns the peers without this node.
func (c *Config) OtherPeers() []Peer {
	var out []Peer
	for _, p := range c.Peers {
		if p.Name != c.Node {
			out = append(out, p)
		}
	}
	return out
}

// Voters returns the names of all data nodes and witnesses, including this node. They vote in the
// raft token store and in failure detection.
func (c *Config) Voters() []string {
	if len(c.Peers) == 0 {
		return []string{c.Node}
	}
	var out []string
	for _, p := range c.Peers {
		out = append(out, p.Name)
	}
	return out
}

// DataNodes returns the entries of the nodes that hold data.
func (c *Config) DataNodes() []Peer {
	var out []Peer
	for _, p := range c.Peers {
		if p.Role != RoleWitness {
			out = append(out, p)
		}
	}
	return out
}

// Self returns this node's own entry in Peers, or one made of Node and Announce when there are no
// peers.
func (c *Config) Self() Peer {
	for _, p := range c.Peers {
		if p.Name == c.Node {
			return p
		}
	}
	return Peer{Name: c.Node, Addr: c.Announce, Mode: c.Mode}
}

// DevDir is the default directory of repld dev, where replctl looks for a node.
const DevDir = "repld-dev"
