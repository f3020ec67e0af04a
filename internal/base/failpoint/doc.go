// Package failpoint lets a test kill, stop or delay the process at named points in critical
// protocols, such as between a write and its sync, between a sync and its ack, or between the two
// slots of the epoch file. Failpoints exist only in binaries built with the failpoints tag. In
// other builds, Enabled is false and Hit is an empty function that the compiler removes.
//
// An environment variable, read once at the first Hit, arms the failpoints:
//
//	REPLD_FAILPOINTS="wal.before-sync=kill:17;node.before-apply=sleep:200ms:3"
//
//	kill[:N]      SIGKILL the process at the N-th hit (default: the first)
//	stop[:N]      SIGSTOP the process at the N-th hit; SIGCONT resumes it
//	sleep:D[:N]   sleep for D at the N-th hit
//	panic[:N]     panic at the N-th hit
//
// An invalid specification exits the process, so that a test cannot pass with nothing armed.
package failpoint
