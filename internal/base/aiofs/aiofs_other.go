//go:build !linux

package aiofs

import "github.com/cockroachdb/pebble/v2/vfs"

// New returns fs itself: only Linux syncs without a thread.
func New(fs vfs.FS) vfs.FS { return fs }
