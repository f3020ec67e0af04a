package system

import (
	"errors"
	"io/fs"
)

// Modes is false: access lists say who may read a file, and it inherits that of its folder.
const Modes = false

// FileOf knows nothing.
func FileOf(fs.FileInfo) (File, bool) { return File{}, false }

// Umask changes nothing.
func Umask(mask int) int { return mask }

func peerOf(int) (Process, error) { return Process{}, errors.ErrUnsupported }

// OpenFiles is how many handles a process may have.
func OpenFiles() int { return 1 << 24 }
