package platform

import (
	"errors"
	"io/fs"
)

// Modes is false, because access is controlled by ACLs, which a file inherits from its folder.
const Modes = false

// FileOf always returns false on Windows.
func FileOf(fs.FileInfo) (File, bool) { return File{}, false }

// Umask has no effect on Windows.
func Umask(mask int) int { return mask }

func peerOf(int) (Process, error) { return Process{}, errors.ErrUnsupported }

// OpenFiles returns the maximum number of handles per process.
func OpenFiles() int { return 1 << 24 }

func physicalMemory() int64 { return 0 }
