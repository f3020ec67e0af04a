package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"repld/internal/operate/certs"
	"repld/internal/operate/settings"
)

// ReshardDir is the folder, in that of a data node, with the credentials with which the node
// connects to both clusters of a reshard.
const ReshardDir = "reshard"

// OldCluster is a cluster that a new one replaces by a reshard or a restore, as its folders
// describe it.
type OldCluster struct {
	dir   string
	nodes []nodeFolder
	model nodeFolder // a data node
}

// ReadOldCluster reads the folders that [Cluster.WriteFiles] has put into dir.
func ReadOldCluster(dir string) (*OldCluster, error) {
	nodes, err := readFolders(dir)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(nodes, func(f nodeFolder) bool { return !f.node().Witness })
	if i < 0 {
		return nil, fmt.Errorf("%s has no folder of a data node", dir)
	}
	return &OldCluster{dir: dir, nodes: nodes, model: nodes[i]}, checkClusterOf(nodes, nodes[i].Cluster)
}

// Name returns the name of the cluster.
func (o *OldCluster) Name() string { return o.model.Cluster }

// HasArchive reports whether the cluster archives its log.
func (o *OldCluster) HasArchive() bool { return o.model.Archive.URL != "" }

// ClientAddrs returns an address for each data node at which it served clients at first.
func (o *OldCluster) ClientAddrs() (addrs []string) {
	for _, f := range o.nodes {
		if ports := f.settings().clientPorts(f.Node); !f.node().Witness && len(ports) > 0 {
			port := strconv.Itoa(ports[0])
			if ports[0] == 0 { // each group has its own
				port = "PORT"
			}
			addrs = append(addrs, net.JoinHostPort(f.host(), port))
		}
	}
	return addrs
}

// instancePortOffset separates the default ports of a second instance from those of the old
// cluster. It exceeds maxShards, so that their client ports do not overlap.
const instancePortOffset = 100

// Defaults holds the values of a new [Cluster] that depend on the old one.
type Defaults struct{ Shards, Port, ClientPort, SentinelPort int }

// Defaults returns the number of shards of o, and the default ports. A second instance gets ports
// that o does not use.
func (o *OldCluster) Defaults(instance string) Defaults {
	old := o.model.settings()
	d := Defaults{old.Shards, DefaultPort, DefaultClientPort, DefaultSentinelPort}
	if instance != "" {
		d.Port = cmp.Or(old.Port, d.Port) + instancePortOffset
		d.ClientPort = cmp.Or(old.ClientPort, d.ClientPort) + instancePortOffset
		d.SentinelPort = cmp.Or(old.SentinelPort, d.SentinelPort) + instancePortOffset
	}
	return d
}

// inheritSettings sets the values that follow from the old cluster, if there is one.
func (c *Cluster) inheritSettings() {
	if c.From == nil {
		return
	}
	old := c.From.model.settings()
	c.NoClientCerts = old.NoClientCerts
	c.SyncPolicy = cmp.Or(c.SyncPolicy, c.From.syncPolicy())
	if c.Archive != "" {
		c.ArchiveKey = cmp.Or(c.ArchiveKey, old.ArchiveKey)
	}
	if c.Instance != "" {
		c.adminPort = old.AdminPort() + instancePortOffset
	}
}

// syncPolicy returns the policy that the operator has chosen for pairs, or "". That three data
// nodes block says nothing about a pair.
func (o *OldCluster) syncPolicy() string {
	policy := valueOf(o.model.doc.get("sync.policy"))
	if policy == settings.PolicyShrink || o.Settings().HasPairs() {
		return policy
	}
	return ""
}

// checkFrom returns an error if c cannot run beside the old cluster.
func (c *Cluster) checkFrom() error {
	switch {
	case c.From == nil:
		return nil
	case c.Relocates():
		return c.checkRelocation()
	case c.Name == c.From.Name():
		return fmt.Errorf("the old cluster is named %s: give the new one another name", c.Name)
	}
	if address := c.From.reach().Address; address != "" && sameIP(address, c.Address) {
		return fmt.Errorf("%s has the address %s, and both actives would take it: choose another one", c.From.Name(), address)
	}
	for _, f := range c.From.nodes {
		if slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Host == f.host() }) {
			if err := c.checkSharedMachine(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// sameIP compares two addresses with prefix lengths.
func sameIP(a, b string) bool {
	first, _, _ := net.ParseCIDR(a)
	second, _, _ := net.ParseCIDR(b)
	return first != nil && first.Equal(second)
}

// reach returns the settings of o, with its shared address and further names if they can be read.
func (o *OldCluster) reach() *Cluster {
	if c, err := o.model.cluster(); err == nil {
		return c
	}
	return o.model.settings()
}

// OmittedFlags returns the flags of replctl init by which clients may reach the old cluster, and
// that c lacks.
func (c *Cluster) OmittedFlags() (flags []string) {
	old := c.From.reach()
	if old.Address != "" && c.Address == "" {
		flags = append(flags, "--address")
	}
	if old.ForwardPort != 0 && c.ForwardPort == 0 {
		flags = append(flags, "--forward-port")
	}
	for _, name := range old.ExtraNames {
		if !slices.Contains(c.ExtraNames, name) {
			flags = append(flags, "--also "+name)
		}
	}
	return flags
}

func (c *Cluster) checkSharedMachine(old nodeFolder) error {
	if old.Data == c.Paths().Data {
		return fmt.Errorf("node %s of %s uses %s on %s: give the new cluster directories and ports of its own with --instance NAME",
			old.Node, old.Cluster, old.Data, old.host())
	}
	taken := old.settings().ports()
	for _, port := range c.ports() {
		if slices.Contains(taken, port) {
			return fmt.Errorf("node %s of %s uses port %d on %s: choose other ports", old.Node, old.Cluster, port, old.host())
		}
	}
	return nil
}

// ports returns all ports on which a node may listen.
func (c *Cluster) ports() []int {
	ports := []int{c.Port, c.SentinelPort, c.ForwardPort, c.AdminPort()}
	for i := range max(c.Shards, 1) {
		ports = append(ports, c.ClientPort+i)
	}
	return slices.DeleteFunc(ports, func(port int) bool { return port == 0 })
}

// inheritAccess copies the authorities and users of the old cluster. It returns the files with
// which a node authenticates clients, and itself during the reshard.
func (c *Cluster) inheritAccess() (files, error) {
	access, err := c.From.model.readAccess()
	if err != nil {
		return nil, err
	}
	if err := certs.CopyCA(filepath.Join(c.From.dir, CADir), c.certRequest(CADir, "")); err != nil {
		return nil, err
	}
	if !c.NoClientCerts {
		if err := c.inheritFolder(ClientCADir, nil); err != nil {
			return nil, err
		}
	}
	if err := c.inheritUsers(); err != nil {
		return nil, err
	}
	if c.Rehearsal { // without the credentials of a reshard, which a restored state would resume
		return access, c.From.model.addArchiveKey(access)
	}
	if c.Relocates() {
		access[FormerNodesFile] = c.formerNodes()
		return access, c.From.model.addReshardCredentials(access)
	}
	return access, c.addReshardCredentials(access)
}

func (c *Cluster) inheritUsers() error {
	entries, err := os.ReadDir(filepath.Join(c.From.dir, UsersDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if !e.IsDir() || !certs.ValidNodeName(e.Name()) {
			continue
		}
		err := c.inheritFolder(filepath.Join(UsersDir, e.Name()), func(own files) {
			if password, ok := own[PasswordFile]; ok {
				own[ConnectionFile] = c.ConnectionSettings(User{Name: e.Name()}, strings.TrimSpace(string(password)))
			}
		})
		if err != nil {
			return fmt.Errorf("user %s: %w", e.Name(), err)
		}
	}
	return nil
}

// inheritFolder copies the files in a folder of the old cluster. edit may be nil.
func (c *Cluster) inheritFolder(name string, edit func(files)) error {
	own, err := readFiles(filepath.Join(c.From.dir, name))
	if err != nil {
		return err
	}
	if edit != nil {
		edit(own)
	}
	return own.writeTo(filepath.Join(c.Dir, name))
}

// addReshardCredentials adds [ReshardDir] to access. Both clusters have the same authorities and
// operator's password, so one set of credentials serves for both.
func (c *Cluster) addReshardCredentials(access files) error {
	ca, err := os.ReadFile(filepath.Join(c.Dir, CADir, certs.CACert))
	if err != nil {
		return err
	}
	access[filepath.Join(ReshardDir, certs.CACert)] = ca
	access[filepath.Join(ReshardDir, PasswordFile)] = access[PasswordFile]
	if c.NoClientCerts {
		return nil
	}
	issued, r := files{}, c.clientCertRequest(ReshardDir+"."+c.Name)
	if err := issued.addCertificate(r); err != nil {
		return err
	}
	for _, suffix := range []string{".crt", ".key"} {
		access[filepath.Join(ReshardDir, "client"+suffix)] = issued[r.Node+suffix]
	}
	return nil
}
