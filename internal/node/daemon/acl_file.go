package daemon

import (
	"errors"
	"fmt"
	"path/filepath"

	"repld/internal/base/datadir"
	"repld/internal/operate/aclfile"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/redis/acl"
	"repld/internal/redis/server"
)

// aclFile implements node.ACLFile.
type aclFile struct{ *daemon }

// CheckRemoval implements node.ACLFile.
func (f aclFile) CheckRemoval(name, rules string) error {
	return f.withoutUser(name, rules, (*aclfile.File).CheckSave)
}

// RemoveUser implements node.ACLFile.
func (f aclFile) RemoveUser(name, rules string) error {
	return f.withoutUser(name, rules, func(file *aclfile.File) error {
		defer f.process.Reload() // also after an error, which may follow the rename
		return file.Save()
	})
}

// withoutUser reads the file, removes a user that has the given rules, and calls save.
func (f aclFile) withoutUser(name, rules string, save func(*aclfile.File) error) error {
	f.process.editingACL.Lock()
	defer f.process.editingACL.Unlock()
	path := f.effectiveConfig.Load().Client.ACLFile
	file, err := aclfile.Read(path)
	if err != nil {
		return err
	}
	users, err := server.ParseACL(file.Text())
	if err != nil && !errors.Is(err, acl.ErrNoUsers) {
		return fmt.Errorf("%s: %w", path, err)
	}
	// The user may be missing because another group, or an interrupted command, has removed it.
	if u := users.Get(name); u != nil && u.StoredRules() != rules {
		return admin.RefusedErrorf("user %s was changed in %s: reload the node", name, path)
	}
	file.Remove(name)
	if err := save(file); err != nil {
		return admin.RefusedErrorf("cannot change client.acl_file: %v; run replctl user adopt %s, "+
			"and repeat the command", err, name)
	}
	return nil
}

// groupsWithSameACLFile returns the directories of the other groups of a process that have the ACL
// file of c. A shard has none, because it begins with its cluster, or gets its users by a reshard.
func groupsWithSameACLFile(process, c *config.Config) (dirs []string) {
	if c.Sharded() || !c.Client.ReplicatedUsers || c.Client.ACLFile == "" {
		return nil
	}
	for _, other := range process.GroupConfigs() {
		if other.Group != c.Group && other.Client.ACLFile == c.Client.ACLFile {
			dirs = append(dirs, filepath.Join(other.Data, datadir.Groups, other.Group))
		}
	}
	return dirs
}
