package daemon

import (
	"errors"
	"fmt"

	"repld/internal/operate/aclfile"
	"repld/internal/operate/admin"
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
