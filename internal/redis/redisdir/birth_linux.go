//go:build !portable

package redisdir

import (
	"time"

	"golang.org/x/sys/unix"
)

// birthTime returns when a file was created, or 0. File systems reuse the numbers of inodes.
func birthTime(path string) int64 {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &st)
	if err != nil || st.Mask&unix.STATX_BTIME == 0 {
		return 0
	}
	return time.Unix(st.Btime.Sec, int64(st.Btime.Nsec)).UnixNano()
}
