package events

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"repld/internal/base/durable"
)

// fileNames names the current and the previous file of a journal.
type fileNames struct{ current, old string }

// Two kinds of events have their own files, so that they and the others cannot displace each other.
var (
	separateKinds = [...]Kind{Audit, Command}
	journalFiles  = [journalCount]fileNames{auditFiles, commandFiles, eventFiles}

	commandFiles = fileNames{"commands.jsonl", "commands.old.jsonl"}
	eventFiles   = fileNames{"events.jsonl", "events.old.jsonl"}
	auditFiles   = fileNames{"audit.jsonl", "audit.old.jsonl"}
)

const journalCount = len(separateKinds) + 1

// journal is a pair of rotating files. Only the goroutine of Run uses it.
type journal struct {
	fileNames
	fs          vfs.FS
	dir         string
	limit       int64
	file        vfs.File // nil until something is written
	offset      int64    // offset of the next write
	atLineStart bool     // offset is at the start of a line
}

func (j *journal) path(name string) string { return j.fs.PathJoin(j.dir, name) }

// open positions the journal after the existing content. It writes nothing, so that a node that
// fails to start leaves its files unchanged.
func (j *journal) open(content []byte) {
	j.offset = int64(len(content))
	j.atLineStart = len(content) == 0 || content[len(content)-1] == '\n'
}

// write appends lines and syncs them. After an error, the next call starts a new line after any
// partial write.
func (j *journal) write(lines []byte) error {
	if j.offset > 0 && j.offset+int64(len(lines)) > j.limit {
		if err := j.rotate(); err != nil {
			return err
		}
	}
	if j.file == nil {
		f, err := j.fs.OpenReadWrite(j.path(j.current), vfs.WriteCategoryUnspecified)
		if err != nil {
			return fmt.Errorf("open event journal: %w", err)
		}
		if err := durable.SyncDir(j.fs, j.dir); err != nil {
			return errors.Join(err, f.Close())
		}
		j.file = f
	}
	if !j.atLineStart {
		lines = slices.Concat([]byte("\n"), lines)
	}
	j.atLineStart = false
	if n, err := j.file.WriteAt(lines, j.offset); err != nil {
		j.offset += int64(n)
		return fmt.Errorf("write event journal: %w", err)
	}
	j.offset += int64(len(lines))
	j.atLineStart = true
	if err := j.file.SyncData(); err != nil {
		return fmt.Errorf("sync event journal: %w", err)
	}
	return nil
}

// rotate renames the current file to the old one. A crash leaves one or both names, and readers
// handle either case.
func (j *journal) rotate() error {
	if err := j.close(); err != nil {
		return err
	}
	if err := j.fs.Rename(j.path(j.current), j.path(j.old)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("rotate event journal: %w", err)
	}
	j.offset, j.atLineStart = 0, true
	return nil
}

func (j *journal) close() error {
	if j.file == nil {
		return nil
	}
	err := j.file.Close()
	j.file = nil
	if err != nil {
		return fmt.Errorf("close event journal: %w", err)
	}
	return nil
}

// read returns the contents of a file, up to twice the size limit, or nil if the file does not
// exist.
func (j *journal) read(name string) ([]byte, error) {
	f, err := j.fs.Open(j.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read event journal: %w", err)
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, 2*j.limit))
	if err != nil {
		return content, fmt.Errorf("read event journal: %w", err)
	}
	return content, nil
}

// Read returns the events in the journal at dir, oldest first, and the number of damaged lines. Use
// it for a stopped node; a running node serves events from its Log.
func Read(fs vfs.FS, dir string) (all []Event, damaged int, err error) {
	j := &journal{fs: fs, dir: dir, limit: DefaultMaxBytes}
	for _, files := range journalFiles {
		for _, name := range []string{files.old, files.current} {
			content, rerr := j.read(name)
			err = errors.Join(err, rerr)
			some, bad := parse(content)
			all, damaged = append(all, some...), damaged+bad
		}
	}
	return sortAndDedup(all), damaged, err
}

// sortAndDedup sorts events by sequence number and removes duplicates, which a crash during
// rotation can leave. It keeps different events with the same number: an older version knows only
// one journal and may have reused numbers of the other.
func sortAndDedup(all []Event) []Event {
	slices.SortStableFunc(all, func(a, b Event) int {
		switch {
		case a.Seq < b.Seq:
			return -1
		case a.Seq > b.Seq:
			return 1
		}
		return 0
	})
	return slices.CompactFunc(all, func(a, b Event) bool { return a.Seq == b.Seq && a.Time.Equal(b.Time) && a.Msg == b.Msg })
}
