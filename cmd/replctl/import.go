package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
)

func (a *app) importCmd() *cobra.Command {
	var o importOptions
	cmd := &cobra.Command{
		Use: "import FILE | DIR | - | redis://[USER@]HOST[:PORT]", Short: "Import an RDB file, an AOF, or a running Redis or Valkey",
		Long: `Import the data of a Redis or Valkey server: all types, databases, TTLs and functions.

FILE is an RDB file or an append-only file (AOF) of Redis 5 to 8 or Valkey 7 to 9, optionally
compressed with gzip or zstd. DIR is an appendonlydir, and - is standard input. An AOF is first
replayed in --temp-dir, where standard input is also kept.

The first pass over the data changes nothing in the cluster and needs no running node. If it finds
unsupported data, it lists it and refuses the import. --check stops there. Clients can neither read
nor write while the file loads. If the import fails or crashes, the cluster is empty again and you
can retry. A non-empty cluster needs --merge: keys in the file then replace existing keys of the
same name, and keys loaded before a failure remain.

redis://… (rediss:// for TLS) starts a live import from a server that keeps serving its clients. The
active loads its data and then replicates every change, across crashes and failovers. Clients can
read from this cluster meanwhile. Then use:

  --status    show the progress
  --cut-over  pause writes on the old server, catch up, compare key counts, make the old server
              permanently read-only, and accept writes here
  --abort     stop, and delete the imported data; the old server is unchanged

With --cut-over --way-back, the old server then replicates from this cluster, and --hand-back
returns writes to it without loss. If you start with --sentinel, cut over by sending SENTINEL
FAILOVER to the old Sentinels, which also redirect the clients.

If the server is a node of a Redis Cluster, all shards are imported, into all groups that have
slots. Clients cannot read until the cut-over. Stop the writers yourself before --cut-over, which
leaves the Redis Cluster writable and is safe to repeat. There is no hand-back.

The active reads the --password-file and --ca files, so put them at the same path on all nodes.`,
		Example: `  replctl import --check /var/lib/redis/dump.rdb
  replctl import /var/lib/redis/dump.rdb
  replctl import /var/lib/redis/appendonlydir
  ssh old.example cat dump.rdb.gz | replctl import -
  replctl import redis://old.example:6379 --password-file /etc/repld/old-redis
  replctl import --cut-over --way-back new.example:6379
  replctl import redis://old.example:6379 --hand-back`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			do := ""
			for name, is := range map[string]bool{admin.FollowStatus: o.status, admin.FollowCutOver: o.cutOver, admin.FollowAbort: o.abort} {
				if is && (do != "" || len(args) > 0) {
					return usageError("--%s cannot be combined with a source or another action", name)
				} else if is {
					do = name
				}
			}
			switch {
			case o.wayBack != "" && !o.cutOver:
				return usageError("--way-back requires --cut-over")
			case (o.handBack || o.sentinel != "") && (len(args) == 0 || !strings.Contains(args[0], "://")):
				return usageError("--hand-back and --sentinel need redis://HOST:PORT")
			case o.force && !o.abort:
				return usageError("--force requires --abort")
			case o.force:
				return a.sendFollowRequest(cmd.Context(), admin.FollowRequest{Do: admin.FollowForceAbort})
			case do != "":
				return a.sendFollowRequest(cmd.Context(), admin.FollowRequest{Do: do, Announce: o.wayBack})
			case len(args) == 0:
				return usageError("no source specified: give a file, an appendonlydir or redis://HOST:PORT")
			case strings.Contains(args[0], "://"):
				return a.runLiveImport(cmd.Context(), args[0], o)
			}
			o.name = args[0]
			return a.importFile(cmd.Context(), o)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&o.check, "check", false, "only summarize the file and list unsupported data")
	f.BoolVar(&o.merge, "merge", false, "allow importing a file into a cluster that already has keys")
	f.BoolVar(&o.leaveOut, "leave-out", false, "skip unsupported keys and libraries in an RDB file")
	f.StringVar(&o.tempDir, "temp-dir", "", "`directory` for temporary files (default: $TMPDIR)")
	f.StringVar(&o.password, "password-file", "", "`file` with the password of the Redis, mode 0600")
	f.StringVar(&o.ca, "ca", "", "CA `file` for the Redis server's certificate (default: the system's CAs)")
	f.BoolVar(&o.status, "status", false, "show the progress of the live import")
	f.BoolVar(&o.cutOver, "cut-over", false, "move writes from the old server to this cluster")
	f.StringVar(&o.wayBack, "way-back", "", "with --cut-over: make the old server replicate from the active at this `host:port`")
	f.StringVar(&o.sentinel, "sentinel", "", "let the old Sentinels cut over; they reach the active at this `host:port`")
	f.BoolVar(&o.handBack, "hand-back", false, "move writes back to the Redis that replicates from the active")
	f.BoolVar(&o.abort, "abort", false, "stop the live import and delete the imported data")
	f.BoolVar(&o.force, "force", false, "with --abort: even if the Redis is unreachable or already takes writes")
	return cmd
}

type importOptions struct {
	name, tempDir          string
	check, merge, leaveOut bool
	password, ca           string
	status, cutOver, abort bool
	handBack, force        bool
	wayBack, sentinel      string
}

// withMergeHint suggests --merge if the import was refused because the state is not empty.
func withMergeHint(err error) error {
	if admin.ReasonOf(err) == admin.ReasonNotEmpty {
		return fmt.Errorf("%w. Nothing was changed: to import anyway, use --merge", err)
	}
	return err
}
