package drill

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// linkedFS prevents writes to existing tables, which may be hard links to tables of the live state.
type linkedFS struct{ vfs.FS }

var errLinked = errors.New("a drill's tables are hard links to live tables and must not be written")

// OpenReadWrite implements vfs.FS.
func (f linkedFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		return nil, fmt.Errorf("%s: %w", name, errLinked)
	}
	return f.FS.OpenReadWrite(name, c, opts...)
}

// ReuseForWrite implements vfs.FS.
func (f linkedFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(old, ".sst") {
		return nil, fmt.Errorf("%s: %w", old, errLinked)
	}
	return f.FS.ReuseForWrite(old, name, c)
}

// Create implements vfs.FS. It unlinks an existing table first, so that the live table is not
// truncated.
func (f linkedFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		if err := f.FS.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	return f.FS.Create(name, c)
}
