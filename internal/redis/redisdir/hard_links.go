package redisdir

import (
	"errors"
	"fmt"
	"os"
)

// CheckHardLinks returns an error for a volume without hard links, which the file token store and
// imports need. It removes the files that it creates. A directory that is missing, read-only or
// full is not its concern.
func (d Dir) CheckHardLinks() error {
	dir := d.Path
	if info, err := os.Stat(d.Data()); err == nil && info.IsDir() {
		dir = d.Data() // it may be a volume of its own
	}
	probe, err := os.CreateTemp(dir, tempPrefix+"*"+tempSuffix)
	if err != nil {
		return nil
	}
	defer func() { _ = os.Remove(probe.Name()) }()
	_ = probe.Close() // it is empty
	link := tempName(probe.Name())
	defer func() { _ = os.Remove(link) }()
	if err = os.Link(probe.Name(), link); err == nil || isDiskFull(err) {
		return nil
	}
	return fmt.Errorf("the volume of %s has no hard links (%w), as is usual with SMB, exFAT and "+
		"the shared folders of virtual machines. Imports and the token store file need them, "+
		"and checkpoints are copied without them: stop Redis or the node, copy %s with cp -a to a "+
		"volume that has them, such as ext4, XFS or a container's named volume, and mount that "+
		"instead, or add --dir with the new path", dir, errors.Unwrap(err), d.Path)
}
