//go:build !portable

package host

import "golang.org/x/sys/unix"

// kinds maps statfs(2) magic numbers to file system names and, for some, the reason why data is not
// safe there.
var kinds = map[int64]struct{ name, harm string }{
	unix.EXT4_SUPER_MAGIC:  {name: "ext4"},
	unix.XFS_SUPER_MAGIC:   {name: "xfs"},
	unix.BTRFS_SUPER_MAGIC: {name: "btrfs"},
	0x2fc12fc1:             {name: "zfs"},
	unix.F2FS_SUPER_MAGIC:  {name: "f2fs"},
	// A container; a volume may or may not be intended.
	unix.OVERLAYFS_SUPER_MAGIC: {name: "overlay"},
	unix.TMPFS_MAGIC:           {"tmpfs", "it is in memory, so the data is lost when the machine stops"},
	unix.RAMFS_MAGIC:           {"ramfs", "it is in memory, so the data is lost when the machine stops"},
	unix.NFS_SUPER_MAGIC:       {"nfs", "fsync does not guarantee durability there, and another machine may use the same directory"},
	unix.SMB_SUPER_MAGIC:       {"smb", "fsync does not guarantee durability there"},
	unix.SMB2_SUPER_MAGIC:      {"smb", "fsync does not guarantee durability there"},
	unix.CIFS_SUPER_MAGIC:      {"smb", "fsync does not guarantee durability there"},
	unix.FUSE_SUPER_MAGIC:      {name: "fuse"},
	unix.V9FS_MAGIC:            {"9p", "fsync does not guarantee durability there"},
	unix.MSDOS_SUPER_MAGIC:     {"fat", "it has neither permissions nor a journal"},
}
