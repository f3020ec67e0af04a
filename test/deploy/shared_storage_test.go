//go:build e2e

package deploy

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"

	"repld/test/support/proc"
	"repld/test/support/proc/proctest"
)

const loopProbe = "mkfs.ext4 -q /run/probe 8M; mount -o loop /run/probe /var/cache"

// TestSharedStorage cuts the power of a single node under writes, and starts another process on the
// same disk. REPLD_ROUNDS sets the number of takeovers, and KEYS the number of 100-byte values that
// are written before each.
func TestSharedStorage(t *testing.T) {
	need(t, "mkfs.ext4", "redis-benchmark")
	isolated(t, "loop devices", loopProbe, func(t *testing.T) {
		const mount, socket = "/run/shared", "/run/client.sock"
		rounds, err := strconv.Atoi(cmp.Or(os.Getenv("REPLD_ROUNDS"), "2"))
		must(t, err)
		disk := newDisk(t)
		onFailure(t, "tail -n 50 /var/log/repld.log")
		client := redis.NewClient(&redis.Options{Network: "unix", Addr: socket, MaxRetries: -1})
		takeOver := func() *proc.Process {
			run(t, "mount", "--mkdir", "-o", "loop", disk, mount)
			node := proctest.Start(t, exec.Command("sh", "-c", `exec repld "$@" 2>>/var/log/repld.log`, "sh",
				"--cluster=shop", "--node=a", "--data="+mount, "--client-socket="+socket))
			eventually(t, "redis-cli", "-e", "-s", socket, "INCR", "takeovers")
			return node
		}

		node := takeOver()
		w := startWriter(t, client, time.Millisecond)
		w.verify(t, "the start")
		var times []time.Duration
		for round := range rounds {
			run(t, "redis-benchmark", "-s", socket, "-q", "-t", "set", "-d", "100", "-P", "100",
				"-r", "1000000000", "-n", cmp.Or(os.Getenv("KEYS"), "5000"))
			must(t, node.Freeze())
			unsynced := fmt.Sprint(mount, "/lost+found/", round)
			must(t, os.WriteFile(unsynced, []byte("unsynced"), 0o600))
			dropUnsynced(t, mount)
			node.Kill()
			eventually(t, "umount", mount)

			began := time.Now()
			node = takeOver()
			times = append(times, time.Since(began).Round(time.Millisecond))
			if text, _ := os.ReadFile(unsynced); string(text) == "unsynced" {
				t.Fatal("the simulated power cut kept unsynced data")
			}
			w.verify(t, "a takeover")
		}
		t.Logf("from mount to the first write: %v, worst %v", times, slices.Max(times))
	})
}

// newDisk returns the path of an ext4 image.
func newDisk(t *testing.T) string {
	disk := t.TempDir() + "/disk"
	run(t, "mkfs.ext4", "-q", "-E", "lazy_journal_init", disk, "4G")
	return disk
}

// dropUnsynced shuts a file system down without a flush. Its users must be stopped, because a
// concurrent sync could falsely report success.
func dropUnsynced(t *testing.T, mount string) {
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	f, err := os.Open(mount)
	must(t, err)
	must(t, unix.IoctlSetPointerInt(int(f.Fd()), shutdown, noLogFlush))
	must(t, f.Close())
}
