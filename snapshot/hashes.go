package snapshot

import (
	"reflect"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

// sharedFiles returns the files of the newest checkpoint that are links to those in dir. A name
// alone proves nothing, because the state may have been replaced.
func (r *Ring) sharedFiles(dir string) map[string]File {
	shared := map[string]File{}
	all := r.List()
	if len(all) == 0 {
		return shared
	}
	fs := r.o.FS
	for _, f := range all[0].Files {
		kept, err := fs.Stat(fs.PathJoin(all[0].Dir, f.Name))
		if err != nil || !isImmutable(f.Name) {
			continue
		}
		if other, err := fs.Stat(fs.PathJoin(dir, f.Name)); err == nil && sameFile(kept, other) {
			shared[f.Name] = f
		}
	}
	return shared
}

// sameFile reports whether two names have the same inode, by comparing all that the system reports
// about them. [os.SameFile] does not accept the results of vfs.
func sameFile(a, b vfs.FileInfo) bool { return a.Sys() != nil && reflect.DeepEqual(a.Sys(), b.Sys()) }

// hashingFile compares a file of a snapshot with its hash while it is read from start to end.
type hashingFile struct {
	vfs.File
	manager *Manager
	want    File
	hash    *xxhash.Digest
	size    int64
}

// Read implements [io.Reader]. A mismatch is no error here, because the receiver refuses the file.
func (f *hashingFile) Read(b []byte) (int, error) {
	n, err := f.File.Read(b)
	_, _ = f.hash.Write(b[:n]) // a hash does not fail
	f.size += int64(n)
	if n > 0 && f.size == f.want.Size && wal.Hash(f.hash.Sum64()) != f.want.Hash {
		f.manager.reportChanged(f.want)
	}
	return n, err
}

// reportChanged drops the checkpoints that share a file whose hash no longer matches. Otherwise
// that hash would prevent every transfer, even after a restart.
func (m *Manager) reportChanged(f File) {
	m.o.Logger.Error("a file of the state has changed on disk, and standbys refuse it; "+
		"check the disk, then switch over, or restart this node to send the file as it is", "file", f.Name)
	if r := m.o.Ring; r != nil {
		r.Forget(maxLSN) // only the hashes
		r.dropMatching(func(c Manifest) bool { return slices.Contains(c.Files, f) })
	}
}
