package datadir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"time"

	"repld/internal/base/aligntick"
	"repld/internal/base/platform"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Lock acquires the exclusive lock on a data directory.
func Lock(disk vfs.FS, dir string) (io.Closer, error) {
	lock, err := disk.Lock(disk.PathJoin(dir, LockFile))
	var path *fs.PathError
	switch {
	case err == nil:
		return lock, nil
	case errors.As(err, &path): // the file cannot even be opened
		return nil, fmt.Errorf("data directory %s cannot be locked: %w", dir, err)
	}
	return nil, fmt.Errorf("data directory %s is in use by another process: %w", dir, err)
}

// ExplainPermissionError adds the file's owner and a remedy to a permission error. Accidentally
// starting the node as root leaves files that the service user cannot open.
func ExplainPermissionError(err error, dir string) error {
	var path *fs.PathError
	if !errors.Is(err, fs.ErrPermission) || !errors.As(err, &path) {
		return err
	}
	info, statErr := os.Stat(path.Path)
	if statErr != nil {
		return err
	}
	st, ok := platform.FileOf(info)
	if own := os.Geteuid(); ok && st.UID != own {
		return fmt.Errorf("%w: the file belongs to %s but this process runs as %s; the node was probably started as another user before; run chown -R %s %s", err, userName(st.UID), userName(own), userName(own), dir)
	}
	return err
}

func userName(uid int) string {
	id := strconv.Itoa(uid)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}

// WatchForRemoval blocks until ctx is done, or returns an error if the data directory disappears,
// for example through a cleanup job or an unmount. The node would otherwise keep writing to deleted
// files, and have no data at its next start.
func WatchForRemoval(ctx context.Context, disk vfs.FS, dir string) error {
	t := aligntick.NewTicker(time.Second)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		if _, err := disk.Stat(disk.PathJoin(dir, LockFile)); errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s was removed while this node was running, so its writes would be lost when the process exits; restore the directory from a backup, or start the node with an empty one to seed it from the other nodes", dir)
		}
	}
}
