package harness

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"repld/internal/operate/setup"
	"repld/test/support/freeport"
)

// ClusterName is the name of a cluster unless its settings give another, and that of its master in
// Sentinel.
const ClusterName = "shop"

// Offsets from the first reserved port. All nodes use the same ports, on their own addresses.
const (
	peerPort = iota
	sentinelPort
	forwardPort
	firstClientPort
)

// Init holds the arguments of replctl init, and what an operator changes afterwards.
type Init struct {
	Shards int      // 0 turns cluster mode off
	Users  []string // as --user takes them; default: app, report:read and exporter:monitor
	// NoClientCerts passes --no-client-certs.
	NoClientCerts bool
	Archive       bool // archive to [Cluster.ArchiveURL]
	// ForwardListener passes --forward-port.
	ForwardListener bool
	Flags           []string // further arguments
	// From, if not nil, is a cluster on the network Loopback that this one replaces, as a second
	// instance on its hosts. Users must be empty, and NoClientCerts that of From.
	From *Cluster
	// Settings returns changes to a node's configuration; it may be nil.
	Settings func(*Node) Settings
}

// Group is a group that replctl init has created.
type Group struct {
	Name string
	Port int // for clients, on each member
}

// Initialize runs replctl init for the declared nodes, starts them, and waits until the cluster is
// healthy. Two data nodes get --allow-one-copy.
func (c *Cluster) Initialize(ctx context.Context) (err error) {
	groups := max(c.spec.Init.Shards, 1)
	if c.firstPort, err = freeport.Range(firstClientPort + groups); err != nil {
		return fmt.Errorf("find free ports: %w", err)
	}
	for i := range groups {
		c.Groups = append(c.Groups, Group{fmt.Sprint("g", i+1), c.firstPort + firstClientPort + i})
	}
	if groups == 1 {
		c.Groups[0].Name = "default"
	}
	consent, err := c.consentFlags(ctx)
	if err != nil {
		return err
	}
	args := append(c.initFlags(), consent...)
	for i, n := range c.Nodes {
		n.assignInitAddresses(i)
		args = append(args, n.initArgument())
	}
	if err := c.initAndLaunch(ctx, args, c.Nodes...); err != nil {
		return err
	}
	return c.WaitHealthy(ctx)
}

// Add runs replctl init --add, and launches the new node. It is a member of no group until replctl
// node add or replctl group move makes it one.
func (c *Cluster) Add(ctx context.Context, spec NodeSpec) (*Node, error) {
	n, err := c.Declare(spec)
	if err != nil {
		return nil, err
	}
	n.assignInitAddresses(len(c.Nodes) - 1)
	n.Joined = true
	return n, c.initAndLaunch(ctx, []string{"--add", n.initArgument()}, n)
}

// initName returns the name that replctl init gives the cluster.
func (c *Cluster) initName() string {
	if from := c.spec.Init.From; from != nil {
		return from.initName() + "-new"
	}
	return ClusterName
}

// InitPath returns a path in the folder that replctl init writes.
func (c *Cluster) InitPath(elem ...string) string {
	return filepath.Join(c.Dir, c.initName(), filepath.Join(elem...))
}

// ArchiveURL returns the location of the archive that [Init.Archive] turns on.
func (c *Cluster) ArchiveURL() string { return "file://" + c.archiveDir() }

func (c *Cluster) archiveDir() string { return filepath.Join(c.Dir, "archive") }

func (c *Cluster) initFlags() []string {
	port := func(offset int) string { return strconv.Itoa(c.firstPort + offset) }
	flags := []string{
		"--shards", strconv.Itoa(c.spec.Init.Shards), "--port", port(peerPort),
		"--sentinel-port", port(sentinelPort), "--client-port", port(firstClientPort),
	}
	for _, user := range c.spec.Init.Users {
		flags = append(flags, "--user", user)
	}
	if from := c.spec.Init.From; from != nil {
		flags = append(flags, "--from", from.InitPath(), "--instance", c.initName())
	} else if c.spec.Init.NoClientCerts {
		flags = append(flags, "--no-client-certs")
	}
	if c.spec.Init.ForwardListener {
		flags = append(flags, "--forward-port", port(forwardPort))
	}
	if c.spec.Init.Archive {
		flags = append(flags, "--archive", c.ArchiveURL())
	}
	return append(flags, c.spec.Init.Flags...)
}

// consentFlags returns --allow-one-copy if the cluster or its shards have two data nodes. The
// replctl of a release up to 0.9.0 lacks that flag, and acts as if it were given.
func (c *Cluster) consentFlags(ctx context.Context) ([]string, error) {
	const flag = "--allow-one-copy"
	data := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return n.Witness })
	flags := strings.ReplaceAll(strings.Join(c.spec.Init.Flags, " "), "=", " ")
	if (len(data) != 2 && !strings.Contains(flags, "--copies 2")) || strings.Contains(flags, flag) {
		return nil, nil
	}
	help, err := c.Replctl(ctx, "init", "--help")
	if err != nil || !strings.Contains(help, flag) {
		return nil, err
	}
	return []string{flag}, nil
}

func (c *Cluster) initAndLaunch(ctx context.Context, args []string, nodes ...*Node) error {
	if c.spec.Init.Archive {
		if err := os.MkdirAll(c.archiveDir(), 0o700); err != nil {
			return err
		}
	}
	args = append([]string{"init", c.initName(), "--dir", c.InitPath()}, args...)
	if _, err := c.Replctl(ctx, args...); err != nil {
		return err
	}
	for _, n := range nodes {
		if err := os.MkdirAll(filepath.Dir(n.Socket), 0o700); err != nil {
			return err
		}
		if err := n.Configure(n.initSettings()...); err != nil {
			return err
		}
		if err := n.Launch(); err != nil {
			return err
		}
	}
	return nil
}

// assignInitAddresses gives the node at this index its own host, which replctl init requires.
func (n *Node) assignInitAddresses(index int) {
	c := n.cluster
	if n.Machine == nil {
		n.Host = fmt.Sprint("127.0.0.", 2+index)
	}
	n.ConfigFile = c.InitPath(n.Name, setup.ConfigFile)
	// The sockets of shards are beside this one, so each node needs its own directory.
	n.Socket = filepath.Join(c.SocketDir, n.Name+".run", "client.sock")
	n.Addr, n.SentinelAddr = n.hostPort(c.firstPort+peerPort), n.hostPort(c.firstPort+sentinelPort)
	if n.Witness {
		return
	}
	n.TCP = n.hostPort(c.firstPort + firstClientPort)
	if c.spec.Init.ForwardListener {
		n.ForwardAddr = n.hostPort(c.firstPort + forwardPort)
	}
}

func (n *Node) initArgument() string {
	if n.Witness {
		return n.Name + "=" + n.Host + ":witness"
	}
	return n.Name + "=" + n.Host
}

// initSettings returns the differences from the file that replctl init has written.
func (n *Node) initSettings() []Settings {
	changes := []Settings{n.localSettings(), {"admin.http": ""}}
	if more := n.cluster.spec.Init.Settings; more != nil {
		changes = append(changes, more(n))
	}
	return changes
}
