package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/operate/admin"
)

func (a *app) exportCmd() *cobra.Command {
	reader := "7.0"
	cmd := &cobra.Command{
		Use: "export FILE.rdb", Short: "Export all data to an RDB file for Redis or Valkey",
		Long: `Write a consistent snapshot of all keys to an RDB file without stopping clients. The local node
exports its own state: use a standby to keep the load off the active, or a lagged standby to export
an earlier state. FILE must not exist, and appears only when it is complete.
If it covers several groups, each gets a file FILE-GROUP.rdb, and their snapshots differ in time.
A hot standby that serves no reads passes on the state of the active.

Redis and Valkey 7.0 and later can load the file: stop the server, replace its dump.rdb with the
file, turn appendonly off, and start it.
Hash field TTLs need Redis 7.4 or later. If there are any, the export requires --for 7.4.`,
		Example: "  replctl export /var/tmp/shop.rdb\n  replctl export --for 7.4 shop.rdb",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if reader != "7.0" && reader != "7.4" {
				return usageError("--for %s: want 7.0 or 7.4", reader)
			}
			name := args[0]
			if extension := filepath.Ext(name); a.oneOfAll {
				name = strings.TrimSuffix(name, extension) + "-" + a.group + extension
			}
			return a.withClient(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				return a.export(ctx, c, name, admin.ExportRequest{FieldTTLs: reader == "7.4"})
			})
		},
	}
	cmd.Flags().StringVar(&reader, "for", reader, "oldest Redis `version` that must load the file: 7.0 or 7.4")
	return cmd
}

func (a *app) export(ctx context.Context, c *admin.Client, name string, req admin.ExportRequest) (err error) {
	if _, err := os.Lstat(name); err == nil {
		return usageError("%s exists: choose another name, or remove it", name)
	}
	file, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".part-*")
	if err != nil {
		return err
	}
	defer func() {
		_ = file.Close() // already closed, or about to be removed
		_ = os.Remove(file.Name())
	}()
	written := &progressWriter{a: a, w: file, last: a.now()}
	req.Progress = func(percent float64) { written.percent = percent }
	out, err := c.Export(ctx, req, written)
	if err != nil {
		return fmt.Errorf("%w. No file was written", err)
	}
	if err := file.Sync(); err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return err
	}
	if err := os.Link(file.Name(), name); err != nil { // unlike a rename, a link never overwrites
		return err
	}
	return a.emit(out, func(w io.Writer) {
		fmt.Fprintf(w, "%s: %s, %s, the state of %s at LSN %d\n",
			name, plural.Count(out.Keys, "key"), bytesize.Format(out.Bytes), out.Node, out.LSN)
	})
}

// progressWriter reports the number of bytes written, once a second.
type progressWriter struct {
	a       *app
	w       io.Writer
	done    int64
	percent float64 // 0 if the node does not report it
	last    time.Time
}

// Write implements io.Writer.
func (g *progressWriter) Write(b []byte) (int, error) {
	n, err := g.w.Write(b)
	g.done += int64(n)
	if now := g.a.now(); now.Sub(g.last) >= time.Second {
		g.last = now
		g.a.showProgress(admin.Event{Message: bytesize.Format(g.done) + " written", Percent: g.percent})
	}
	return n, err
}
