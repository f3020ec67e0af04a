package archiving

import (
	"errors"
	"io/fs"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
)

// A share that is not mounted looks like an empty directory. A node therefore remembers where it
// has seen its archive, and begins no other there (R26).

// fixMissingFolder is the remedy for an archive that is no longer in its directory.
const fixMissingFolder = "this node has used one there, so mount its share; only if it is lost " +
	"for good, begin a new one with replctl backup create --allow-data-loss"

// maxFolderURL limits the size of the file [datadir.ArchiveFolder], in bytes.
const maxFolderURL = 64 << 10

func (o *Options) archivesToFolder() bool {
	return strings.HasPrefix(strings.ToLower(o.Archive.URL), "file:")
}

// hasSeenFolder reports whether this node has seen an archive in the configured directory. A file
// that cannot be read does not count as absent.
func (o *Options) hasSeenFolder() bool {
	return o.archivesToFolder() && namesFolder(o.FS, o.Store.Path(datadir.ArchiveFolder), o.Archive.URL)
}

func namesFolder(files vfs.FS, path, url string) bool {
	stored, err := durable.ReadFile(files, path, maxFolderURL)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return string(stored) == url
}

// rememberFolder records that the configured directory has an archive. It only logs a failure,
// because a full disk must not stop archiving.
func (o *Options) rememberFolder() {
	if !o.archivesToFolder() || o.hasSeenFolder() {
		return
	}
	err := durable.ReplaceFile(o.FS, o.Store.Path(datadir.ArchiveFolder), []byte(o.Archive.URL))
	if err != nil {
		o.Logger.Warn("failed to record the directory of the archive", "error", err)
	}
}

// CheckFolder fails if the archive is a directory in which this node cannot write, as in a mount
// point of root. That it is empty then does not show that the group is new (R11).
func (a *Archiver) CheckFolder() error { return archive.CheckFolder(a.o.archiveOptions()) }
