package redisdir

import (
	"errors"
	"os"
)

// No node runs on Windows, but replctl imports this package.

func inodeOf(string) (inode, error) { return inode{}, errors.ErrUnsupported }

func lockExclusively(*os.File) error { return errors.ErrUnsupported }
