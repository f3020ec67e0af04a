package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"repld/internal/operate/certs"
)

// nodeFolder is the folder of a node. The exported fields are the settings that init writes.
type nodeFolder struct {
	dir  string
	text []byte // contents of ConfigFile
	doc  *document

	Cluster, Node, Role string
	Data, Announce      string
	Admin               struct{ Socket, HTTP string }
	Peers               []struct {
		Name, Role string
		Addr       yaml.Node // one address or several
	}
	Join   []string
	Client struct {
		TCP           string
		ForwardListen string `yaml:"forward_listen"`
		TLSCA         string `yaml:"tls_ca"`
	}
	Sentinel struct{ Listen, Announce string }
	Archive  struct {
		URL, Retain string
		BackupEvery string `yaml:"backup_every"`
		KeyFile     string `yaml:"key_file"`
	}
	Slots     string
	SlotSpace string `yaml:"slot_space"`
	Groups    []struct {
		Name, Slots      string
		Nodes, Witnesses []string
		Client           struct{ TCP string }
	}
}

// readFolders reads the folders of all nodes in dir, in the order of their names. It skips a copy
// beside the folder that has the name of the node.
func readFolders(dir string) (all []nodeFolder, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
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
		if f.doc, err = parseDocument(f.text); err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
		all = append(all, f)
	}
	return slices.DeleteFunc(slices.Clone(all), func(f nodeFolder) bool {
		return slices.ContainsFunc(all, func(other nodeFolder) bool {
			return other.Node == f.Node && other.dir != f.dir && filepath.Base(other.dir) == f.Node
		})
	}), nil
}

// adviseDir adds the remedy to an error of [readFolders] that concerns the folder itself.
func adviseDir(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w; set --dir to the folder that replctl init wrote", err)
	}
	return err
}

func checkClusterOf(folders []nodeFolder, cluster string) error {
	for _, f := range folders {
		if f.Cluster != cluster {
			return fmt.Errorf("%s belongs to cluster %q, not %q", filepath.Join(f.dir, ConfigFile), f.Cluster, cluster)
		}
	}
	return nil
}

// readAccess reads the files with which a data node authenticates clients.
func (f nodeFolder) readAccess() (access files, err error) {
	access = files{UsersFile: nil, PasswordFile: nil}
	if f.Client.TLSCA != "" {
		access[ClientCAFile] = nil
	}
	for name := range access {
		if access[name], err = os.ReadFile(filepath.Join(f.dir, name)); err != nil {
			return nil, err
		}
	}
	return access, nil
}

// addReshardCredentials adds the node's [ReshardDir] to access, if it has one.
func (f nodeFolder) addReshardCredentials(access files) error {
	credentials, err := readFiles(filepath.Join(f.dir, ReshardDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for name, content := range credentials {
		access[filepath.Join(ReshardDir, name)] = content
	}
	return err
}

// host returns the host of the folder's node, or "" if that is unknown. Only the certificate of a
// single node is sure to have it.
func (f nodeFolder) host() string {
	listens, _ := splitAddr(f.Client.TCP)
	if host := cmp.Or(f.node().Host, listens); host != "" {
		return host
	}
	chain, err := certs.ReadCerts(filepath.Join(f.dir, f.Node+".crt"))
	switch {
	case err != nil:
		return ""
	case len(chain[0].DNSNames) > 1: // the first is the node's name
		return chain[0].DNSNames[1]
	case len(chain[0].IPAddresses) > 0:
		return chain[0].IPAddresses[0].String()
	}
	return f.Node
}

// node returns the folder's node. Its host is "" if it was set up as a single node.
func (f nodeFolder) node() Node {
	n := Node{Name: f.Node, Witness: f.Role == "witness"}
	n.Host, _ = splitAddr(cmp.Or(f.Sentinel.Announce, f.Sentinel.Listen, f.Announce))
	for _, addr := range f.Join {
		host, _ := splitAddr(addr)
		n.Join = append(n.Join, host)
	}
	return n
}

// settings returns what the configuration file says about the cluster. Ports that it lacks are 0.
func (f nodeFolder) settings() *Cluster {
	c := &Cluster{Name: f.Cluster, Dir: filepath.Dir(f.dir), Archive: f.Archive.URL}
	c.BackupEvery, c.Retain = f.Archive.BackupEvery, f.Archive.Retain
	c.ArchiveKey = f.Archive.KeyFile
	c.NoClientCerts = f.Client.TLSCA == ""
	c.hasPeers = len(f.Peers) > 0
	for _, p := range f.Peers {
		n := Node{Name: p.Name, Witness: p.Role == "witness"}
		n.Host, c.Port = splitAddr(valueOf(&p.Addr))
		c.Nodes = append(c.Nodes, n)
	}
	if len(f.Join) > 0 {
		_, c.Port = splitAddr(f.Join[0])
	}
	_, c.ClientPort = splitAddr(f.Client.TCP)
	_, c.ForwardPort = splitAddr(f.Client.ForwardListen)
	_, c.SentinelPort = splitAddr(f.Sentinel.Listen)
	_, c.adminPort = splitAddr(f.Admin.HTTP)
	if instance, ok := strings.CutPrefix(f.Data, dataDir+"-"); ok && path.Dir(f.Admin.Socket) == runDir+"-"+instance {
		c.Instance = instance
	}
	f.readShards(c)
	return c
}

// cluster reconstructs the settings from which the folder of a data node was written.
func (f nodeFolder) cluster() (*Cluster, error) {
	c := f.settings()
	c.RedisServer = f.Data == "" && c.SentinelPort == 0
	hasClientPorts := c.RedisServer || (c.ClientPort != 0 && c.SentinelPort != 0)
	if c.Port == 0 || !hasClientPorts {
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
