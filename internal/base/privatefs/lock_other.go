//go:build !linux || portable

package privatefs

import (
	"io"
	"path/filepath"
)

// lock takes a POSIX lock. That does not exclude the process that holds it, and Pebble does so only
// by comparing paths, so each file is locked under its real one.
func (p privateFS) lock(name string) (io.Closer, error) {
	if resolved, err := filepath.EvalSymlinks(name); err == nil {
		name = resolved
	}
	return p.FS.Lock(name)
}
