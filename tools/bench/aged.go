package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"repld/internal/base/sleep"
	"repld/wal"
)

const (
	// weekOfChunks is what an archive of replctl init retains, at one chunk in 10 s.
	weekOfChunks = 7 * 8640
	// fillerRest lets the nodes archive and flush what [deployment.advanceLog] has written.
	fillerRest = 3 * time.Second
)

// segmentMarks are the offsets in a log segment at which the next one is prepared, and begun.
var segmentMarks = []int64{wal.DefaultSegmentBytes / 4, wal.DefaultSegmentBytes}

// ageArchive adds a week of files to the archived log. Their names are as long as those of chunks.
// The archive ignores them, but has to list them.
func (r *deployment) ageArchive(ctx context.Context) error {
	var folders []string
	err := poll(ctx, r, func(context.Context) bool {
		folders, _ = filepath.Glob(filepath.Join(r.cluster.Dir, "archive", "*", "*", "log"))
		return len(folders) > 0
	})
	for i := 0; err == nil && i < weekOfChunks; i++ {
		err = os.WriteFile(filepath.Join(folders[0], fmt.Sprintf("-%085d", i)), nil, 0o600)
	}
	return err
}

// advanceLog writes until the log is margin bytes short of an offset in a segment. It returns the
// number of log bytes at that offset.
func (r *deployment) advanceLog(ctx context.Context, offset, margin int64) (mark int64, err error) {
	const fillerBytes = 50_000
	written, err := r.logBytes(ctx)
	if err != nil {
		return 0, err
	}
	for mark = offset; mark < written; {
		mark += wal.DefaultSegmentBytes
	}
	conn, err := r.connect(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	p, filler := &pipeline{respConn: conn}, make([]byte, fillerBytes)
	for written+fillerBytes < mark-margin {
		for range min(20, (mark-margin-written)/fillerBytes) {
			rand.Read(filler)
			p.command("SET", 2).words("filler").bytes(filler)
		}
		if err := p.flush(); err != nil {
			return 0, err
		}
		if written, err = r.logBytes(ctx); err != nil {
			return 0, err
		}
	}
	return mark, sleep.For(ctx, fillerRest)
}

// checkLogPassed returns an error unless the log has at least mark bytes.
func (r *deployment) checkLogPassed(ctx context.Context, mark int64) error {
	written, err := r.logBytes(ctx)
	if err == nil && written < mark {
		err = fmt.Errorf("the log has %d bytes, and was to pass %d: raise -seconds", written, mark)
	}
	return err
}

var logBytesPattern = regexp.MustCompile(`\nrepld_log_written_bytes_total\S* (\S+)`)

// logBytes returns the number of bytes that the active has written to its log.
func (r *deployment) logBytes(ctx context.Context) (int64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.metricsURL, nil)
	if err != nil {
		return 0, err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err
	}
	found := logBytesPattern.FindSubmatch(text)
	if found == nil {
		return 0, fmt.Errorf("%s does not have the bytes of the log", r.metricsURL)
	}
	n, err := strconv.ParseFloat(string(found[1]), 64)
	return int64(n), err
}
