package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
)

func (a *app) importCmd() *cobra.Command {
	var o importOptions
	cmd := &cobra.Command{
		Use: "import FILE.rdb | redis://[USER@]HOST[:PORT]", Short: "Import data from an RDB file or a running Redis or Valkey",
		Long: `Import the data of a Redis or Valkey server: all types, databases, TTLs and functions.

FILE.rdb may come from Redis 5 to 8 or Valkey 7 to 9. A first pass changes nothing; if it finds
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

The active reads the --password-file and --ca files, so put them at the same path on all nodes.`,
		Example: `  replctl import --check /var/lib/redis/dump.rdb
  replctl import /var/lib/redis/dump.rdb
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
				return usageError("no source specified: give FILE.rdb or redis://HOST:PORT")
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
	f.BoolVar(&o.leaveOut, "leave-out", false, "skip unsupported keys in the file")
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
	name                   string
	check, merge, leaveOut bool
	password, ca           string
	status, cutOver, abort bool
	handBack, force        bool
	wayBack, sentinel      string
}

// rdbSummary describes the contents of an RDB file.
type rdbSummary struct {
	File      string           `json:"file"`
	Format    string           `json:"format"`
	Bytes     int64            `json:"bytes"`
	Keys      int64            `json:"keys"`
	Databases map[int]int64    `json:"databases"` // key count by database
	Types     map[string]int64 `json:"types"`     // key count by type
	Expiring  int64            `json:"expiring"`
	Expired   int64            `json:"expired"`
	Libraries int64            `json:"libraries"` // function libraries
	Rejected  []rejectedKeys   `json:"misfits"`   // keys that cannot be imported

	Import *admin.ImportResult `json:"import,omitempty"`
}

// rejectedKeys counts the keys that cannot be imported for one reason.
type rejectedKeys struct {
	Why      string   `json:"why"`
	Keys     int64    `json:"keys"`
	Examples []string `json:"examples"`
}

const maxRejectedExamples = 5

func (a *app) importFile(ctx context.Context, o importOptions) error {
	file, err := os.Open(o.name)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if info.IsDir() && len(aofFiles(o.name)) > 0 {
		return usageError("%s is an appendonlydir, and %v", o.name, rdb.ErrAppendOnly)
	}
	if slices.Contains(aofFiles(filepath.Dir(o.name)), info.Name()) {
		return &exitCodeError{exitDifference, fmt.Errorf("%s is one file of an appendonlydir, and %w", o.name, rdb.ErrAppendOnly)}
	}
	if !info.Mode().IsRegular() {
		return usageError("%s is not a regular file", o.name)
	}
	content, err := scanRDB(a.newProgressReader(ctx, file, info.Size(), "checked"), a.now())
	if err != nil {
		return &exitCodeError{exitDifference, fmt.Errorf("%s: %w", o.name, err)}
	}
	content.File, content.Bytes = o.name, info.Size()
	refused := len(content.Rejected) > 0 && !o.leaveOut
	if o.check || refused {
		if err := a.emit(content, func(w io.Writer) { printRDBSummary(w, content) }); err != nil {
			return err
		}
		if refused && !o.check {
			return &exitCodeError{exitRefused, errors.New("nothing was imported: the file contains unsupported data; use --leave-out to skip it")}
		}
		if refused {
			return exitSilently(exitRefused)
		}
		return nil
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return a.withClient(ctx, func(ctx context.Context, c *admin.Client) error {
		out, err := c.Import(ctx, admin.ImportRequest{Name: o.name, Merge: o.merge, LeaveOut: o.leaveOut}, a.newProgressReader(ctx, file, info.Size(), "imported"))
		if err != nil {
			return withMergeHint(err)
		}
		content.Import = &out
		return a.emit(content, func(w io.Writer) {
			fmt.Fprintf(w, "%d keys imported in %.1f s\n", out.Keys, out.Seconds)
			for _, more := range []struct {
				n    int64
				text string
			}{{out.Libraries, "function libraries"}, {out.Expired, "keys had expired"}, {out.LeftOut, "keys were left out"}} {
				if more.n > 0 {
					fmt.Fprintf(w, "  %d %s\n", more.n, more.text)
				}
			}
		})
	})
}

// aofFiles returns the files that AOF manifests in dir list. A base file that Redis took over from
// an older version does not identify itself. Unreadable manifests are ignored.
func aofFiles(dir string) (names []string) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if !entry.Type().IsRegular() || filepath.Ext(entry.Name()) != ".manifest" {
			continue
		}
		text, _ := os.ReadFile(filepath.Join(dir, entry.Name()))
		for line := range strings.Lines(string(text)) {
			if words := strings.Fields(line); len(words) > 2 && words[0] == "file" && words[2] == "seq" {
				names = append(names, words[1])
			}
		}
	}
	return names
}

// withMergeHint suggests --merge if the import was refused because the state is not empty.
func withMergeHint(err error) error {
	var fault *admin.Error
	if errors.As(err, &fault) && fault.Code == admin.CodeRefused && strings.Contains(fault.Message, "not empty") {
		return fmt.Errorf("%w. Nothing was changed: to import anyway, use --merge", err)
	}
	return err
}

// scanRDB reads a whole RDB file and summarizes it.
func scanRDB(r io.Reader, now time.Time) (*rdbSummary, error) {
	out := &rdbSummary{Databases: map[int]int64{}, Types: map[string]int64{}, Rejected: []rejectedKeys{}}
	f, err := rdb.Open(r)
	if err != nil {
		return nil, err
	}
	out.Format = f.Format
	skip := false
	err = f.EachOfDataset(func(p *rdb.Part) error {
		if p.Library != nil {
			out.Libraries++
			return nil
		}
		if p.First {
			skip = false
			out.Keys++
			out.Databases[p.DB]++
			if p.Object != nil {
				out.Types[p.Type.String()]++
			}
			if p.ExpireAt != 0 {
				out.Expiring++
				if p.ExpireAt <= now.UnixMilli() {
					out.Expired++
					skip = true
				}
			}
		}
		if skip {
			return nil
		}
		if why := rdbconv.RejectReason(p); why != "" {
			skip = true
			out.addRejected(why, p)
		}
		return nil
	})
	return out, err
}

func (c *rdbSummary) addRejected(why string, p *rdb.Part) {
	at := slices.IndexFunc(c.Rejected, func(m rejectedKeys) bool { return m.Why == why })
	if at < 0 {
		at = len(c.Rejected)
		c.Rejected = append(c.Rejected, rejectedKeys{Why: why})
	}
	m := &c.Rejected[at]
	if m.Keys++; len(m.Examples) < maxRejectedExamples {
		m.Examples = append(m.Examples, fmt.Sprintf("%.60q", p.Key))
	}
}

func printRDBSummary(w io.Writer, c *rdbSummary) {
	fmt.Fprintf(w, "%s: %s, %s, %d keys", c.File, c.Format, formatSize(c.Bytes), c.Keys)
	if c.Expiring > 0 {
		fmt.Fprintf(w, ", %d of them with a TTL (%d already expired)", c.Expiring, c.Expired)
	}
	if c.Libraries > 0 {
		fmt.Fprintf(w, ", %d function libraries", c.Libraries)
	}
	fmt.Fprintln(w)
	for db := range 1 << 10 {
		if n := c.Databases[db]; n > 0 {
			fmt.Fprintf(w, "  database %d: %d keys\n", db, n)
		}
	}
	for _, t := range []string{"string", "list", "set", "zset", "hash", "stream"} {
		if n := c.Types[t]; n > 0 {
			fmt.Fprintf(w, "  %s: %d\n", t, n)
		}
	}
	if len(c.Rejected) == 0 {
		fmt.Fprintln(w, "all of it can be imported")
		return
	}
	fmt.Fprintln(w, "\ncannot be imported:")
	rows := [][]string{}
	for _, m := range c.Rejected {
		rows = append(rows, []string{fmt.Sprint(m.Keys), m.Why, strings.Join(m.Examples, " ")})
	}
	writeTable(w, []string{">KEYS", "WHY", "EXAMPLES"}, rows)
}

// newProgressReader wraps r, which has size bytes, and reports the progress of reading it.
func (a *app) newProgressReader(ctx context.Context, r io.Reader, size int64, verb string) io.Reader {
	now := a.now()
	return &progressReader{a: a, ctx: ctx, r: r, size: size, verb: verb, began: now, last: now}
}

type progressReader struct {
	a           *app
	ctx         context.Context
	r           io.Reader
	size, done  int64
	verb        string
	began, last time.Time
}

// Read implements io.Reader.
func (m *progressReader) Read(b []byte) (int, error) {
	if m.ctx.Err() != nil {
		return 0, context.Cause(m.ctx)
	}
	n, err := m.r.Read(b)
	m.done += int64(n)
	if now := m.a.now(); now.Sub(m.last) >= time.Second {
		m.last = now
		rate := float64(m.done) / now.Sub(m.began).Seconds()
		left := time.Duration(float64(m.size-m.done) / rate * float64(time.Second))
		m.a.showProgress(admin.Event{Message: fmt.Sprintf("%s of %s %s, %s/s, %v left", formatSize(m.done), formatSize(m.size), m.verb, formatSize(int64(rate)), left.Round(time.Second)),
			Percent: 100 * float64(m.done) / float64(max(m.size, 1))})
	}
	return n, err
}
