package setup

import (
	"os"
	"path/filepath"

	"repld/internal/operate/certs"
)

// HasOnlyAuthorities reports whether dir has the authority of a cluster, but no folder of a node.
// Up to release 0.5.0, init said to keep no more than that.
func HasOnlyAuthorities(dir string) bool {
	nodes, listErr := readFolders(dir)
	_, err := os.Stat(filepath.Join(dir, CADir, certs.CAKey))
	return err == nil && listErr == nil && len(nodes) == 0
}

// writeAuthority creates the authority in a folder, or copies it from [Cluster.Authorities].
func (c *Cluster) writeAuthority(folder string) error {
	r := c.certRequest(folder, "")
	if c.Authorities != "" {
		return certs.CopyCA(filepath.Join(c.Authorities, folder), r)
	}
	_, err := certs.InitCA(r)
	return err
}
