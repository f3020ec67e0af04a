package group

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/redis/resp"
	"repld/wal"
)

// space watches the disk that the data directory lies on (FAULTS D5). Before it is full, writes are refused with -OOM, which clients do not retry blindly, a standby stops taking
// the log, and a file that was held in reserve is given back, so that what is in memory can be flushed and the node can be stopped cleanly. Reads go on, and so do writes that only remove: they live on
// what was the reserve, down to half the floor, and are how people make room on a volume that holds nothing else. When there is room for the reserve again it is taken, and then writes are taken.
type space struct {
	g       *Group
	fs      vfs.FS
	reserve int64 // bytes of the file
	short   bool  // owned by the goroutine of run, as is reclaimed

	reclaimed wal.LSN       // up to there, removals gave their room back
	work      chan struct{} // capacity 1: held while they do
}

const (
	AlarmSpace = "disk-full"
	spaceEvery = 100 * time.Millisecond
	fewInodes  = 64 // files that have to be possible: a node makes some in each minute
)

// floor is what has to be free besides the reserve.
func (s *space) floor() int64 { return s.reserve / 4 }

// wanted is what has to be free for the reserve to be taken, and writes with it; more than that after a shortage, so that it does not go by turns.
func (s *space) wanted() int64 {
	if s.short {
		return s.reserve + s.floor() + s.floor()/2
	}
	return s.reserve + s.floor()
}

func (s *space) path() string { return s.fs.PathJoin(s.g.o.Dir, datadir.Reserve) }

// run watches until ctx ends.
func (s *space) run(ctx context.Context) error {
	if s.reserve <= 0 {
		return nil
	}
	s.work = make(chan struct{}, 1)
	defer func() { s.work <- struct{}{} }() // once it is over
	t := time.NewTicker(spaceEvery)
	defer t.Stop()
	said := "" // not ten times a second
	for first := true; ; first = false {
		err := s.look(ctx, first)
		if errors.Is(err, vfs.ErrUnsupported) {
			return nil
		}
		if err != nil && err.Error() != said {
			said = err.Error()
			s.g.logger.Warn("space of the disk not looked after", "error", err)
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// look compares what is free with what has to be.
func (s *space) look(ctx context.Context, first bool) error {
	u, err := s.fs.GetDiskUsage(s.g.o.Dir)
	if err != nil {
		return err
	}
	free := int64(u.AvailBytes)
	if s.g.Store.Short(free < s.reserve); free < s.reserve {
		if n := s.g.Ring.Clear(); n > 0 { // before anything that somebody needs
			s.g.logger.Warn("checkpoints dropped, because the disk is short", "checkpoints", n, "free", free)
			return nil // look again
		}
	}
	held, inodes := durable.Exists(s.fs, s.path()), s.inodes()
	enough := inodes >= fewInodes
	switch {
	case held && (free < s.floor() || !enough):
		return s.refuse(free+s.reserve, inodes)
	case held && !s.short:
		return nil
	case enough && (held || free >= s.wanted()):
		return s.accept()
	case first || !s.short:
		return s.refuse(free, inodes)
	}
	s.say(free, inodes)
	s.makeRoom(ctx, free)
	return nil
}

// inodes is how many files can still be made, as far as the file system has a limit.
func (s *space) inodes() uint64 {
	var st unix.Statfs_t
	if unix.Statfs(s.g.o.Dir, &st) != nil || st.Files == 0 {
		return fewInodes
	}
	return st.Ffree
}

// refuse gives the reserve back and stops what needs more space.
func (s *space) refuse(free int64, inodes uint64) error {
	s.short = true
	s.g.logger.Error("disk nearly full", "free", free, "wanted", s.wanted(), "inodes_free", inodes)
	s.say(free, inodes)
	s.g.Seq.LetFree(true)
	s.g.Follower.Hold(true)
	if err := s.fs.Remove(s.path()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// say tells clients and people what is short.
func (s *space) say(free int64, inodes uint64) {
	what := fmt.Sprintf("%d MiB free of %d MiB that have to be", free>>20, s.wanted()>>20)
	if inodes < fewInodes {
		what = fmt.Sprintf("%d inodes free of %d that have to be", inodes, fewInodes)
	}
	text := fmt.Sprintf("the disk is nearly full (%s): writes are refused but for DEL, FLUSHALL and the like, reads go on; make room, writes are taken again by themselves", what)
	if s.g.Alarms.Get(AlarmSpace) != text {
		s.g.Alarms.Raise(AlarmSpace, text)
		s.g.Seq.Short(resp.Errorf("OOM", "command not allowed: %s", text))
	}
}

// makeRoom lets what removes go on while there is room for that, here or, on a standby, on an active whose disk is full too, and has the state's files shrink by it.
func (s *space) makeRoom(ctx context.Context, free int64) {
	room := free >= s.floor()/2
	s.g.Seq.LetFree(room)
	active, heard := s.g.Voter.Last(s.g.OtherHolder())
	s.g.Follower.Hold(!room || !heard || !active.Full)
	applied := s.g.State.Applied().LSN
	if applied == s.reclaimed {
		return
	}
	select {
	case s.work <- struct{}{}:
	default:
		return
	}
	s.reclaimed = applied
	go func() {
		defer func() { <-s.work }()
		st, err := s.g.State.Acquire()
		if err != nil {
			return // it is being replaced
		}
		defer s.g.State.Release()
		if err := st.Reclaim(ctx, free/2); err != nil && ctx.Err() == nil {
			s.g.logger.Warn("removed keys do not give their room back", "error", err)
		}
	}()
}

// accept takes the reserve and lets everything go on.
func (s *space) accept() error {
	if err := s.take(); err != nil {
		return errors.Join(err, s.fs.Remove(s.path()))
	}
	s.g.Seq.Short(nil)
	s.g.Follower.Hold(false)
	if s.short {
		s.g.logger.Info("disk has room again")
	}
	s.short = false
	s.g.Alarms.Clear(AlarmSpace)
	return nil
}

// take makes the reserve's file. Its blocks are allocated, not written, where that holds them.
func (s *space) take() error {
	if durable.Exists(s.fs, s.path()) {
		return nil
	}
	f, err := s.fs.Create(s.path(), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	err = f.Preallocate(0, s.reserve)
	if errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS) {
		err = nil
	}
	if err = errors.Join(err, f.Sync()); err == nil && !s.holds() {
		err = s.write(f)
	}
	return errors.Join(err, f.Close())
}

// holds reports whether the reserve's file has its blocks. A file system that copies on write may only have looked whether there is room (ZFS).
func (s *space) holds() bool {
	var st unix.Stat_t
	return unix.Stat(s.path(), &st) != nil || st.Blocks*512 >= s.reserve/2
}

// write fills the reserve with what no file system can compress.
func (s *space) write(f vfs.File) error {
	s.g.logger.Info("this file system holds no blocks that were not written: the disk's reserve is written", "bytes", s.reserve)
	noise, buf := rand.NewChaCha8([32]byte{1}), make([]byte, 1<<20)
	for left := s.reserve; left > 0; left -= int64(len(buf)) {
		_, _ = noise.Read(buf) // never fails
		if _, err := f.Write(buf[:min(left, int64(len(buf)))]); err != nil {
			return err
		}
	}
	return f.Sync()
}
