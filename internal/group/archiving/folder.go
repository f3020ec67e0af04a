package archiving

import (
	"errors"
	"io/fs"
	"net/url"
	"path"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/envelope"
)

// A share that is not mounted looks like an empty directory. A node therefore remembers where it
// has seen its archive, and begins no other there (R26).

// fixMissingFolder is the remedy for an archive that is no longer in its directory.
const fixMissingFolder = "this cluster has used one there, so mount its share; only if it is lost " +
	"for good, begin a new one with replctl backup create --allow-data-loss"

// The file [datadir.ArchiveFolder] is an envelope with the directory's clean path.
var folderMagic = envelope.Magic{'R', 'A', 'F', '1'}

// maxFolderFile limits the size of that file, in bytes.
const maxFolderFile = 64 << 10

// folderOf returns the directory of an archive, or "" if it is in a bucket.
func folderOf(archiveURL string) string {
	u, err := url.Parse(archiveURL)
	if err != nil || u.Scheme != "file" {
		return ""
	}
	return path.Clean(u.Path)
}

func readFolder(files vfs.FS, file string) (string, error) {
	stored, err := durable.ReadFile(files, file, maxFolderFile)
	if err != nil {
		return "", err
	}
	_, folder, err := envelope.Decode(folderMagic, stored)
	return string(folder), err
}

// hasSeenFolder reports whether this node knows of an archive in the configured directory. A
// damaged file may have named that directory, so it counts.
func (o *Options) hasSeenFolder() bool {
	folder := folderOf(o.Archive.URL)
	if folder == "" {
		return false
	}
	stored, err := readFolder(o.FS, o.Store.Path(datadir.ArchiveFolder))
	return stored == folder || (err != nil && !errors.Is(err, fs.ErrNotExist))
}

// rememberFolder records that the configured directory has an archive. It only logs a failure,
// because a full disk must not stop archiving.
func (o *Options) rememberFolder() {
	folder := folderOf(o.Archive.URL)
	if folder == "" {
		return
	}
	file := o.Store.Path(datadir.ArchiveFolder)
	if stored, _ := readFolder(o.FS, file); stored == folder {
		return
	}
	if err := durable.ReplaceFile(o.FS, file, envelope.Encode(folderMagic, 0, []byte(folder))); err != nil {
		o.Logger.Warn("failed to record the directory of the archive", "error", err)
	}
}

// CheckFolder fails if the archive is a directory in which this node cannot write, as in a mount
// point of root. That it is empty then does not show that the group is new (R11).
func (a *Archiver) CheckFolder() error { return archive.CheckFolder(a.o.archiveOptions()) }
