package redisdir

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"repld/internal/redis/aof"
	"repld/internal/redis/rdb"
	"repld/wal"
)

// The AOF is one file, so that a plain copy is consistent even across a rewrite:
//
//	RDB file │ baseEnd │ guard, commands │ guard, commands │ …
//
// A guard is written with a length that reaches past the end of the file, so Redis takes it for a
// torn write and loads what precedes it. One changed byte then commits the commands. MULTI would
// not do: Redis applies the ACL of the user default inside it, and leaves it open in a torn file.
const (
	// baseEnd marks a base that may be continued. Without a command after the RDB file, Redis would
	// truncate a file with an open guard to nothing.
	baseEnd = "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"

	guardHead      = "*2\r\n$6\r\nSELECT\r\n$"
	openGuard      = aof.OpenGuard
	committedGuard = guardHead + "000000001\r\n0\r\n"

	maxAppendBytes = 256 << 20 // well below the length in openGuard
)

// ErrRewrite means that the AOF cannot take an append, and is unchanged.
var ErrRewrite = errors.New("the AOF has to be rewritten")

// appendable is the AOF while it may be continued.
type appendable struct {
	file      file
	baseBytes int64 // its size after the last rewrite
	version   rdb.Version
	sum       hash.Cloner // of its content; nil until the first append
}

// Room describes what [Files.Append] accepts.
type Room struct {
	Bytes   int64       // until the AOF has doubled, or the disk is short; 0 if it needs a rewrite
	Version rdb.Version // the commands must not need a newer Redis than this does

	FileBytes int64 // the present size of the AOF
}

// Room describes the AOF as of the last call of another method.
func (f *Files) Room() Room {
	a := f.appendable
	if a == nil || !f.d.AppendOnly || !f.last.selected {
		return Room{}
	}
	if a.file.Name != f.d.AOFName && !f.d.listsOnly(f.last.files, a.file.Name) {
		return Room{} // Redis accepts an open guard only in the last part
	}
	// Another link is a backup, which must not change.
	now, _ := find(f.last.files, a.file.Name)
	_, notLink := os.Readlink(f.d.join(a.file.Name))
	if !now.hasContentOf(a.file) || now.inode.Links > 1 || notLink == nil {
		return Room{}
	}
	left := min(2*a.baseBytes-a.file.Size, f.spareBytes(a.file)) - int64(len(openGuard))
	return Room{Bytes: max(0, min(left, maxAppendBytes)), Version: a.version, FileBytes: a.file.Size}
}

// spareBytes returns how much the AOF may grow, so that [spaceGuard] still admits the save of a
// stop. That writes two files, each of up to the size that the AOF has then.
func (f *Files) spareBytes(part file) int64 {
	const perByte = 2 + 1.0/compactionShare
	free, err := f.freeBytes(filepath.Dir(f.d.join(part.Name)))
	if err != nil {
		return 0 // the rewrite reports it
	}
	return int64((float64(free-f.minFree) - perByte*float64(part.Size)) / (1 + perByte))
}

// continueBase lets appends follow a file that ends with baseEnd.
func (f *Files) continueBase(base file) {
	header := f.d.readAt(base.Name, 0, len("REDIS0009"))
	digits := bytes.TrimPrefix(header, []byte("REDIS"))
	version, _ := strconv.Atoi(string(digits)) // 0 allows the fewest commands
	f.appendable = &appendable{file: base, baseBytes: base.Size, version: rdb.Version(version)}
}

// Append adds commands that take the AOF to the state at lsn. It calls write twice, and needs the
// same bytes each time. They are durable on return. After an error, only a rewrite can follow.
func (f *Files) Append(write func(io.Writer) error, lsn wal.LSN) (err error) {
	defer func() {
		if err != nil {
			f.appendable = nil
		}
	}()
	next, sum, err := f.measure(write)
	if err != nil || next.Size == f.appendable.file.Size {
		return err
	}
	if f.err = f.check(nil); f.err != nil { // write may have taken long
		return f.err
	}
	out, err := f.openAppendable()
	if err != nil {
		return err
	}
	defer out.Close()
	before := f.last.files
	both := record{Files: append(before[:len(before):len(before)], next), lsn: lsn}
	if err := both.write(f.d.Data()); err != nil {
		return err
	}
	f.afterStep()
	if err := f.writeGuarded(out, next, write); err != nil {
		// After a failed sync, the cache may show bytes that the disk lacks.
		return errors.Join(err, out.Truncate(f.appendable.file.Size))
	}
	info, err := out.Stat()
	if err != nil {
		return err
	}
	next.Modified = info.ModTime().UnixNano()
	f.appendable.file = next
	f.appendable.sum = sum
	return f.recordSave(both, append([]file{next}, before...))
}

// measure returns the AOF as it would be after an append. Without commands, its size stays.
func (f *Files) measure(write func(io.Writer) error) (next file, sum hash.Cloner, err error) {
	room := f.Room()
	if room.Bytes == 0 {
		return next, nil, ErrRewrite
	}
	if sum, err = f.hashSoFar(); err != nil {
		return next, nil, err
	}
	_, _ = io.WriteString(sum, committedGuard) // a hash never fails
	commands := &limitedWriter{to: sum, limit: room.Bytes}
	if err := write(commands); err != nil {
		return next, nil, err
	}
	next = f.appendable.file
	if commands.written > 0 {
		next.Size += int64(len(committedGuard)) + commands.written
		next.SHA256 = hex.EncodeToString(sum.Sum(nil))
	}
	return next, sum, nil
}

// hashSoFar returns a hash that has consumed the AOF. Its first call reads the file.
func (f *Files) hashSoFar() (hash.Cloner, error) {
	a := f.appendable
	if a.sum == nil {
		sum, err := f.d.hashPrefix(a.file)
		if err != nil {
			return nil, err
		}
		if hex.EncodeToString(sum.Sum(nil)) != a.file.SHA256 {
			return nil, fmt.Errorf("%w: it differs from its record", ErrRewrite)
		}
		a.sum = sum.(hash.Cloner)
	}
	return a.sum.Clone()
}

// hashPrefix returns the hash of as many bytes of a file as its entry has.
func (d Dir) hashPrefix(entry file) (hash.Hash, error) {
	in, err := os.Open(d.join(entry.Name))
	if err != nil {
		return nil, err
	}
	defer in.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, io.LimitReader(in, entry.Size))
	return sum, err
}

// openAppendable opens the file that the last check has seen.
func (f *Files) openAppendable() (*os.File, error) {
	seen, _ := find(f.last.files, f.appendable.file.Name)
	if f.Room().Bytes == 0 {
		return nil, ErrRewrite
	}
	out, err := os.OpenFile(f.d.join(seen.Name), os.O_WRONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRewrite, err) // a rename needs other permissions
	}
	if now, err := f.d.stat(seen.Name); err != nil || now.inode != seen.inode {
		return nil, errors.Join(ErrRewrite, err, out.Close())
	}
	return out, nil
}

// writeGuarded extends the AOF to next.
func (f *Files) writeGuarded(out *os.File, next file, write func(io.Writer) error) error {
	end := f.appendable.file.Size
	writeAt := func(text string, offset int64) error {
		_, err := out.WriteAt([]byte(text), offset)
		return err
	}
	for _, step := range []func() error{
		func() error { return writeAt(openGuard, end) },
		func() error { return f.writeCommands(out, next, write) },
		func() error { return writeAt(committedGuard[len(guardHead):][:1], end+int64(len(guardHead))) },
	} {
		if err := step(); err != nil {
			return err
		}
		if err := out.Sync(); err != nil {
			return err
		}
		f.afterStep()
	}
	return nil
}

func (f *Files) writeCommands(out *os.File, next file, write func(io.Writer) error) error {
	// tar and rsync copy the size that they see first, which must not end among the commands.
	if err := out.Truncate(next.Size); err != nil {
		return err
	}
	from := f.appendable.file.Size + int64(len(openGuard))
	if _, err := out.Seek(from, io.SeekStart); err != nil {
		return err
	}
	sum, err := f.hashSoFar()
	if err != nil {
		return err
	}
	_, _ = io.WriteString(sum, committedGuard) // a hash never fails
	to := io.MultiWriter(sum, &spaceGuard{files: f, out: out})
	if err := write(&limitedWriter{to: to, limit: next.Size - from}); err != nil {
		return err
	}
	if hex.EncodeToString(sum.Sum(nil)) != next.SHA256 {
		return errors.New("the commands for the AOF differ from those that were recorded")
	}
	return nil
}

// limitedWriter fails with [ErrRewrite] beyond its limit.
type limitedWriter struct {
	to             io.Writer
	limit, written int64
}

// Write implements io.Writer.
func (w *limitedWriter) Write(b []byte) (int, error) {
	if w.written += int64(len(b)); w.written > w.limit {
		return 0, fmt.Errorf("%w: it has no room for the changes", ErrRewrite)
	}
	return w.to.Write(b)
}

// readAt returns fewer than n bytes at the end of the file, and after an error.
func (d Dir) readAt(name string, offset int64, n int) []byte {
	in, err := os.Open(d.join(name))
	if err != nil {
		return nil
	}
	defer in.Close()
	b := make([]byte, n)
	n, _ = in.ReadAt(b, offset)
	return b[:n]
}
