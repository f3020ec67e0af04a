package cluster

import (
	"path/filepath"

	"repld/internal/operate/certs"
	"repld/test/support/cluster/harness"
)

// secure reports whether the nodes talk TLS.
func (c *Cluster) secure() bool { return !c.Spec.Plain && len(c.Spec.Nodes) > 1 }

// TLSDir returns the directory with the cluster's CA and certificates, laid out as by replctl
// certs.
func (c *Cluster) TLSDir() string { return filepath.Join(c.Dir, "tls") }

// issue creates the CA and a certificate for each node.
func (c *Cluster) issue() error {
	if _, err := certs.InitCA(certs.Request{Dir: c.TLSDir(), Cluster: c.Spec.name()}); err != nil {
		return err
	}
	for _, n := range c.nodes {
		if _, err := certs.Issue(certs.Request{Dir: c.TLSDir(), Node: n.Name}); err != nil {
			return err
		}
	}
	return nil
}

// tls returns the paths of the node's TLS files.
func (n *Node) tls() certs.Files {
	dir := n.c.TLSDir()
	return certs.Files{
		CA:   filepath.Join(dir, certs.CACert),
		Cert: filepath.Join(dir, n.Name+".crt"),
		Key:  filepath.Join(dir, n.Name+".key"),
	}
}

func (n *Node) tlsSettings() harness.Settings {
	f := n.tls()
	return harness.Settings{"ca": f.CA, "cert": f.Cert, "key": f.Key}
}
