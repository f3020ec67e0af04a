package setup

import (
	"fmt"
	"os"
	"path/filepath"
)

// ArchiveKeyFile is the name of the archive's key in the folder of a data node.
const ArchiveKeyFile = "archive.key"

// addArchiveKey adds the key of an encrypted archive to access. A cluster that replaces another
// keeps its key, so that one key reads the archives of both.
func (c *Cluster) addArchiveKey(access files) error {
	switch {
	case c.ArchiveKey != ArchiveKeyFile:
		return nil
	case c.From != nil && c.From.model.Archive.KeyFile == ArchiveKeyFile:
		return c.From.model.addArchiveKey(access)
	}
	access[ArchiveKeyFile] = c.NewArchiveKey
	return nil
}

// addArchiveKey adds the node's [ArchiveKeyFile] to access, if it uses one.
func (f nodeFolder) addArchiveKey(access files) (err error) {
	if f.Archive.KeyFile != ArchiveKeyFile {
		return nil
	}
	if access[ArchiveKeyFile], err = os.ReadFile(filepath.Join(f.dir, ArchiveKeyFile)); err != nil {
		return fmt.Errorf("read the key of the archive: %w; copy it there from a data node", err)
	}
	return nil
}
