package platform

// File holds the Unix file attributes that fs.FileInfo lacks.
type File struct {
	UID, GID      int
	Device, Inode uint64
}
