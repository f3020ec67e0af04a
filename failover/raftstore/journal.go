package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/chanmutex"
	"repld/internal/base/durable"
)

// fileNames are the two journals, in the order in which each change is written to them.
var fileNames = [2]string{"a.journal", "b.journal"}

// maxFile limits how much of a journal file is read. It far exceeds MaxJournal plus one change.
const maxFile = 64 << 20

// journal stores Raft's durable state (term, vote, log and snapshot) and this voter's id. The state
// is small, so it is also kept in memory.
//
// Each change is written and synced to two files, one after the other, so a crash can tear at most
// one. If both are damaged, the voter's votes and acks are unknown, and it refuses to start rather
// than truncate them (R8, D11).
//
// The files are prefilled with zeros. A change overwrites them, so its sync writes no file system
// metadata.
type journal struct {
	o Options

	// Readers never wait for the disk, because heartbeats depend on them (R34).
	state        atomic.Pointer[state]     // durable; replaced under mu, never changed in place
	writingSince atomic.Pointer[time.Time] // nil between changes

	mu struct {
		chanmutex.Mutex
		files [2]*journalFile
		err   error // sticky; fails all later changes (R10)
	}
}

// journalFile is one of the two journal files, open for writing.
type journalFile struct {
	vfs.File
	last chainPos // chain position after the newest record
	end  int64    // offset after the newest record
}

// openJournal recovers the journal files, or creates them with a new voter id.
func openJournal(o Options) (*journal, error) {
	j := &journal{o: o}
	j.mu.Mutex = chanmutex.New()
	st, worse, err := j.recover()
	if err != nil {
		return nil, err
	}
	if st.ID == "" {
		st.ID = newJournalID()
	}
	j.state.Store(&st)
	// After a failed sync, the data that was read may exist only in the page cache (R10). One file
	// may also be outdated or damaged. Rewrite both, the worse one first.
	for _, i := range []int{worse, 1 - worse} {
		if err := j.rewrite(i); err != nil {
			return nil, errors.Join(fmt.Errorf("token journal: %w", err), j.close())
		}
	}
	return j, nil
}

// Check returns the error with which [Open] would refuse the journal in dir. It changes nothing.
func Check(files vfs.FS, dir string) error {
	j := &journal{o: Options{FS: files, Dir: dir, Logger: slog.New(slog.DiscardHandler)}}
	_, _, err := j.recover()
	return err
}

// readResult is the result of reading one journal file.
type readResult struct {
	missing bool
	state   state
	last    chainPos
	damage  error // the file does not end with a whole record
}

// recover returns the recovered state and the index of the file that it does not depend on.
func (j *journal) recover() (state, int, error) {
	var f [2]readResult
	for i := range f {
		var err error
		if f[i], err = j.read(i); err != nil {
			return state{}, 0, err
		}
	}
	a, b := &f[0], &f[1]
	switch {
	case a.missing && b.missing:
		return newState(), 0, nil
	case a.missing || b.missing:
		// Creation was interrupted between the two files, or one was lost. The existing file was
		// complete before it was renamed.
		i := 0
		if a.missing {
			i = 1
		}
		if f[i].damage != nil {
			return state{}, 0, j.corruptionError(f[i].damage)
		}
		return f[i].state, 1 - i, nil
	case a.damage != nil && b.damage != nil:
		return state{}, 0, j.corruptionError(errors.Join(a.damage, b.damage))
	}
	good, bad := 0, 1
	if a.damage != nil || b.damage == nil && b.last.seq > a.last.seq {
		good, bad = 1, 0
	}
	if f[good].last.seq < f[bad].last.seq {
		return state{}, 0, j.corruptionError(fmt.Errorf("%s ends at change %d, %s has at least %d: %w", fileNames[good], f[good].last.seq, fileNames[bad], f[bad].last.seq, f[bad].damage))
	}
	if f[bad].damage != nil {
		j.o.Logger.Warn("one token journal file is damaged or torn; using the other", "file", fileNames[bad], "error", f[bad].damage)
	} else if a.last.seq == b.last.seq && !a.state.equal(b.state) {
		return state{}, 0, j.corruptionError(fmt.Errorf("%s and %s differ after change %d", fileNames[0], fileNames[1], a.last.seq))
	}
	return f[good].state, bad, nil
}

func (j *journal) corruptionError(why error) error {
	return fmt.Errorf("%w; empty %s to make this voter rejoin", &failover.CorruptError{File: j.o.Dir, Reason: "token journal: " + why.Error()}, j.o.Dir)
}

func (j *journal) path(i int) string { return j.o.FS.PathJoin(j.o.Dir, fileNames[i]) }

// read reads one file up to its end or its first damage.
func (j *journal) read(i int) (readResult, error) {
	f, err := j.o.FS.Open(j.path(i))
	if errors.Is(err, fs.ErrNotExist) {
		return readResult{missing: true}, nil
	}
	if err != nil {
		return readResult{}, fmt.Errorf("open token journal: %w", err)
	}
	b, err := io.ReadAll(io.LimitReader(f, maxFile))
	if err = errors.Join(err, f.Close()); err != nil {
		return readResult{}, fmt.Errorf("read token journal %s: %w", j.path(i), err)
	}
	out := readResult{state: newState()}
	b = bytes.TrimRight(b, "\x00") // a record ends with JSON, never with a zero byte
	for at := 0; at < len(b) || at == 0; {
		n, next, c, err := decodeRecord(b[at:], out.last)
		if errors.Is(err, failover.ErrVersion) {
			return readResult{}, fmt.Errorf("%s: %w", j.path(i), err)
		}
		if err == nil {
			err = out.state.apply(c, next.seq)
		}
		if err != nil {
			out.damage = fmt.Errorf("%s at offset %d: %w", fileNames[i], at, err)
			break
		}
		out.last = next
		at += n
	}
	return out, nil
}

// rewrite replaces file i with one that holds the current state as its only record, followed by
// preallocated space.
func (j *journal) rewrite(i int) error {
	st := j.state.Load()
	b, last, err := encodeRecord(chainPos{seq: st.seq - 1}, journalChange{State: st})
	if err != nil {
		return err
	}
	tmp := j.path(i) + ".tmp"
	f, err := j.o.FS.Create(tmp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(append(b, make([]byte, j.o.MaxJournal)...))
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = j.o.FS.Rename(tmp, j.path(i))
	}
	if err == nil {
		err = durable.SyncDir(j.o.FS, j.o.Dir)
	}
	if err != nil {
		return errors.Join(err, f.Close())
	}
	old := j.mu.files[i]
	j.mu.files[i] = &journalFile{File: f, last: last, end: int64(len(b))}
	if old != nil {
		return old.Close()
	}
	return nil
}

// commit makes a change durable in both files. After an I/O error, all later changes fail.
func (j *journal) commit(c journalChange) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.err != nil {
		return j.mu.err
	}
	next := j.state.Load().clone()
	if err := next.apply(c, next.seq+1); err != nil {
		return err
	}
	if err := j.writeLocked(c); err != nil {
		j.mu.err = fmt.Errorf("token journal in %s: %w: %w", j.o.Dir, failover.ErrFailed, err)
		j.o.OnFatal(j.mu.err)
		return j.mu.err
	}
	j.state.Store(&next)
	return nil
}

// busy returns how long the current change has been waiting for the disk, or 0.
func (j *journal) busy() time.Duration {
	if since := j.writingSince.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}

func (j *journal) writeLocked(c journalChange) error {
	j.writingSince.Store(new(time.Now()))
	defer j.writingSince.Store(nil)
	for i, f := range j.mu.files {
		if f.end > j.o.MaxJournal {
			if err := j.rewrite(i); err != nil {
				return err
			}
			f = j.mu.files[i]
		}
		b, last, err := encodeRecord(f.last, c)
		if err != nil {
			return err
		}
		if _, err := f.WriteAt(b, f.end); err != nil {
			return err
		}
		if err := f.SyncData(); err != nil {
			return err
		}
		f.last, f.end = last, f.end+int64(len(b))
	}
	return nil
}

// view calls fn with the durable state, which fn must not modify.
func (j *journal) view(fn func(*state)) { fn(j.state.Load()) }

// close releases the files. Later changes are refused.
func (j *journal) close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.err == nil {
		j.mu.err = fmt.Errorf("token journal: %w", failover.ErrClosed)
	}
	var errs []error
	for i, f := range j.mu.files {
		if f != nil {
			errs = append(errs, f.Close())
			j.mu.files[i] = nil
		}
	}
	return errors.Join(errs...)
}
