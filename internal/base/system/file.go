package system

// File is what Unix knows of a file beyond fs.FileInfo.
type File struct {
	UID, GID      int
	Device, Inode uint64
}
