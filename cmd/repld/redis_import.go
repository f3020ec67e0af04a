package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"repld/internal/base/bytesize"
	"repld/internal/kv"
	"repld/internal/node/daemon"
	"repld/internal/operate/config"
	"repld/internal/redis/importfile"
	"repld/internal/redis/redisconf"
)

// importOnce imports the data of Redis, unless an earlier start has done that.
func importOnce(
	ctx context.Context, r *redisconf.Config, c *config.Config, log *slog.Logger,
) error {
	// A running Redis may write its files only when it stops. A data directory that is created
	// before then would prevent their import.
	switch used, err := r.Files.HasData(); {
	case err != nil:
		return err
	case !used:
		if err := daemon.CheckClientAddresses(c); err != nil {
			return fmt.Errorf("%w; stop Redis first, or choose another address", err)
		}
	}
	return r.Files.Prepare(func(source, dir, temp string) error {
		if err := checkMayImport(r, c); err != nil {
			return err
		}
		log.Info("importing the data of Redis", "file", source)
		data, err := importfile.Open(ctx, source, importOptions(ctx, r, temp, log))
		if err != nil {
			return err
		}
		defer data.Close()
		if rejected := data.Summary.Rejected; len(rejected) > 0 {
			return fmt.Errorf("it has unsupported data (%s: %s), which replctl import --check "+
				"lists. Delete that in Redis; or %s, start, and run replctl import --leave-out "+
				"on a snapshot",
				strings.Join(rejected[0].Examples, " "), rejected[0].Why, r.Files.MoveAway())
		}
		var done daemon.Imported
		_, err = data.Send(ctx, func(file io.Reader) (err error) {
			done, err = daemon.CreateFromRDB(ctx, c, dir, file)
			return err
		})
		if err == nil {
			log.Info("imported the data of Redis, whose files stay as they are", "keys", done.Keys)
			warnAboutSize(log, done.Bytes, int64(c.Limits.Size))
		}
		return err
	})
}

// warnAboutSize warns if the imported data is large enough for the size limit to act.
func warnAboutSize(log *slog.Logger, bytes, limit int64) {
	size := kv.SizeStatus{Limit: kv.SizeLimit{Bytes: limit}}
	size.Bytes = bytes
	if size.NearlyFull() {
		log.Warn("the imported data fills maxmemory, so keys will be evicted or writes refused: "+
			"raise maxmemory, because data can be larger on disk than in Redis",
			"size", bytesize.Format(bytes), "maxmemory", bytesize.Format(limit))
	}
}

// checkMayImport returns an error if the files of Redis may not be the newest data.
func checkMayImport(r *redisconf.Config, c *config.Config) error {
	sharesToken := c.Token.Path != "" || c.Token.IsShared()
	if hasPeers(c) || sharesToken || c.Archive.URL != "" || c.Ship.URL != "" {
		return fmt.Errorf("this node has peers, a token store or an archive, which may know newer "+
			"data. To import, start once without them. Otherwise %s", r.Files.MoveAway())
	}
	if pid := pidFile(r.PIDFile).otherProcess(); pid != 0 {
		return fmt.Errorf("process %d still runs: stop Redis first or, if that is another "+
			"program, remove %s", pid, r.PIDFile)
	}
	return nil
}

func importOptions(
	ctx context.Context, r *redisconf.Config, temp string, log *slog.Logger,
) importfile.Options {
	o := importfile.Options{TempDir: temp, Now: time.Now(), IsAOF: r.Files.AppendOnly}
	o.Progress = func(file io.Reader, size int64, verb string) io.Reader {
		return &importProgress{ctx: ctx, file: file, log: log.With("of", size, "pass", verb)}
	}
	if r.LoadTruncated {
		o.OnTruncated = func(bytes int64) {
			log.Warn("the AOF ends with an incomplete write, which is left out", "bytes", bytes)
		}
	}
	return o
}

// progressBytes is how much of a file is read between two lines of the log.
const progressBytes = 128 << 20

// importProgress reads a file until ctx ends, and logs how far it is.
type importProgress struct {
	ctx  context.Context
	file io.Reader
	log  *slog.Logger
	done int64
}

// Read implements io.Reader.
func (p *importProgress) Read(b []byte) (int, error) {
	if err := p.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := p.file.Read(b)
	p.done += int64(n)
	if p.done%progressBytes < int64(n) {
		p.log.Info("importing the data of Redis", "bytes", p.done)
	}
	return n, err
}
