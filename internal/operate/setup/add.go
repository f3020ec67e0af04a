package setup

import (
	"bytes"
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

	"gopkg.in/yaml.v3"

	"repld/internal/operate/certs"
)

// AddNodeResult describes the folder that [AddNode] wrote.
type AddNodeResult struct {
	Cluster *Cluster // the settings that were read back
	Model   string   // configuration file of the data node that they come from
	Edited  bool     // Model was changed by hand, so it may have settings that the new node lacks
}

// AddNode writes the folder of a node that joins the cluster whose folders [Cluster.WriteFiles] put
// into dir. The node gets the ports, password, users, shared address and archive of an existing
// data node. AddNode can be repeated; it replaces no node's folder.
func AddNode(cluster, dir string, n Node) (AddNodeResult, error) {
	if err := checkName(n.Name); err != nil {
		return AddNodeResult{}, err
	}
	all, err := readFolders(cluster, dir)
	if err != nil {
		return AddNodeResult{}, err
	}
	var data []nodeFolder
	written := false
	for _, f := range all {
		switch other := f.node(); {
		case other.Name == n.Name && (other.Host != n.Host || other.Witness != n.Witness):
			return AddNodeResult{}, fmt.Errorf("%s exists with another host or role: choose another name, or move that folder away", f.dir)
		case other.Name == n.Name:
			written = true
		case !other.Witness && other.Host != "" && other.Host != n.Host:
			data, n.Join = append(data, f), append(n.Join, other.Host)
		}
	}
	if len(data) == 0 {
		return AddNodeResult{}, fmt.Errorf("%s holds no data node with peers: set --dir to the folder that replctl init wrote for a cluster of several nodes", dir)
	}
	model := data[0]
	c, err := model.cluster()
	if err != nil {
		return AddNodeResult{}, err
	}
	generated, err := c.NodeConfig(model.node())
	added := AddNodeResult{Cluster: c, Model: filepath.Join(model.dir, ConfigFile), Edited: !bytes.Equal(generated, model.text)}
	if err != nil || written {
		return added, err
	}
	access := files{}
	names := []string{UsersFile, PasswordFile}
	if !c.NoClientCerts {
		names = append(names, ClientCAFile)
	}
	for _, name := range names {
		if access[name], err = os.ReadFile(filepath.Join(model.dir, name)); err != nil {
			return added, err
		}
	}
	return added, c.writeNode(n, access)
}

// nodeFolder is the folder of a node. The exported fields are the settings that Config writes.
type nodeFolder struct {
	dir  string
	text []byte // contents of ConfigFile

	Cluster, Node, Role string
	Peers               []struct{ Name, Addr, Role string }
	Join                []string
	Client              struct {
		TCP           string
		ForwardListen string `yaml:"forward_listen"`
		TLSCA         string `yaml:"tls_ca"`
	}
	Sentinel struct{ Listen, Announce string }
	Archive  struct {
		URL, Retain string
		BackupEvery string `yaml:"backup_every"`
	}
	Slots     string
	SlotSpace string `yaml:"slot_space"`
	Groups    []struct {
		Name, Slots      string
		Nodes, Witnesses []string
		Client           struct{ TCP string }
	}
}

// readFolders reads the folders of all nodes in dir, in the order of their names.
func readFolders(cluster, dir string) (all []nodeFolder, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("set --dir to the folder that replctl init wrote: %w", err)
	}
	for _, e := range entries {
		if !e.IsDir() || checkName(e.Name()) != nil {
			continue
		}
		f := nodeFolder{dir: filepath.Join(dir, e.Name())}
		path := filepath.Join(f.dir, ConfigFile)
		if f.text, err = os.ReadFile(path); errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		if err := yaml.Unmarshal(f.text, &f); err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		if f.Cluster != cluster {
			return nil, fmt.Errorf("%s belongs to cluster %q, not %q", path, f.Cluster, cluster)
		}
		all = append(all, f)
	}
	return all, nil
}

// node returns the folder's node. Its host is "" if it was set up as a single node.
func (f nodeFolder) node() Node {
	n := Node{Name: f.Node, Witness: f.Role == "witness"}
	n.Host, _ = splitAddr(cmp.Or(f.Sentinel.Announce, f.Sentinel.Listen))
	for _, addr := range f.Join {
		host, _ := splitAddr(addr)
		n.Join = append(n.Join, host)
	}
	return n
}

// cluster reconstructs the settings from which the folder of a data node was written.
func (f nodeFolder) cluster() (*Cluster, error) {
	c := &Cluster{Name: f.Cluster, Dir: filepath.Dir(f.dir), Archive: f.Archive.URL}
	c.BackupEvery, c.Retain = f.Archive.BackupEvery, f.Archive.Retain
	c.NoClientCerts = f.Client.TLSCA == ""
	for _, p := range f.Peers {
		n := Node{Name: p.Name, Witness: p.Role == "witness"}
		n.Host, c.Port = splitAddr(p.Addr)
		c.Nodes = append(c.Nodes, n)
	}
	if len(f.Join) > 0 {
		_, c.Port = splitAddr(f.Join[0])
	}
	_, c.ClientPort = splitAddr(f.Client.TCP)
	_, c.ForwardPort = splitAddr(f.Client.ForwardListen)
	_, c.SentinelPort = splitAddr(f.Sentinel.Listen)
	f.readShards(c)
	if c.Port == 0 || c.ClientPort == 0 || c.SentinelPort == 0 {
		return nil, fmt.Errorf("the configuration in %s lacks a port in peers, client.tcp or sentinel.listen: write the new node's configuration by hand", f.dir)
	}
	env, err := os.ReadFile(filepath.Join(f.dir, AddressFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range strings.Lines(string(env)) {
		if address, ok := strings.CutPrefix(strings.TrimSpace(line), "ADDRESS="); ok {
			c.Address = address
		}
	}
	c.ExtraNames, err = f.extraCertNames(c.Address)
	return c, err
}

// extraCertNames returns the names in the node's certificate, except its own and the shared
// address.
func (f nodeFolder) extraCertNames(address string) ([]string, error) {
	chain, err := certs.ReadCerts(filepath.Join(f.dir, f.Node+".crt"))
	if err != nil {
		return nil, err
	}
	host := f.node().Host
	shared, _, _ := net.ParseCIDR(address) // nil if there is none
	names := slices.DeleteFunc(chain[0].DNSNames, func(name string) bool { return name == f.Node || name == host })
	for _, ip := range chain[0].IPAddresses {
		if !ip.Equal(net.ParseIP(host)) && !ip.Equal(shared) {
			names = append(names, ip.String())
		}
	}
	return names, nil
}

// splitAddr splits host:port. It returns zero values for anything else.
func splitAddr(addr string) (host string, port int) {
	host, digits, _ := net.SplitHostPort(addr)
	port, _ = strconv.Atoi(digits)
	return host, port
}
