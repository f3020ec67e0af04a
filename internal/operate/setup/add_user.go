package setup

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// AddUser writes the folder of a user beside those that [Cluster.WriteFiles] has put into dir, and
// returns its path. It keeps a folder that exists, and adds the user to no ACL file.
func AddUser(dir string, u User) (folder string, existed bool, err error) {
	if err := checkUsers([]User{u}); err != nil {
		return "", false, err
	}
	written, err := ReadOldCluster(dir)
	if err != nil {
		return "", false, adviseDir(err)
	}
	folder = filepath.Join(dir, UsersDir, u.Name)
	if _, err := os.Stat(folder); !errors.Is(err, fs.ErrNotExist) {
		return folder, true, err
	}
	c := written.model.settings()
	c.Rand = rand.Reader
	for _, f := range written.nodes { // peers lacks a single node, and those that were added
		if !slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Name == f.Node }) {
			n := f.node()
			n.Host = f.host()
			c.Nodes = append(c.Nodes, n)
		}
	}
	password, err := c.generatePassword()
	if err != nil {
		return "", false, err
	}
	return folder, false, c.writeUserFolder(u, password)
}
