package importfile

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/membudget"
	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/datatypes"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
	"repld/wal"
)

const (
	frameBytes  = 1 << 20
	scriptLimit = 10 * time.Second

	maxCacheBytes    = 64 << 20
	maxMemTableBytes = 16 << 20
)

// CommandTable returns the commands that an AOF may contain.
func CommandTable() *commands.Table {
	return commands.NewTable(datatypes.Commands(), rdbconv.Commands(), commands.ScriptCommands(), commands.FunctionCommands())
}

// state is a temporary state without a log. No key expires in it.
type state struct {
	store  *kv.Store
	seq    *kv.Evaluator
	loader *rdbconv.Loader
	fatal  chan error // capacity 1; receives the store's fatal error

	pending      []wal.Record // not yet applied
	pendingBytes int
}

func openState(fs vfs.FS, dir string, memory *membudget.Budget) (*state, error) {
	fatal := make(chan error, 1)
	store, err := kv.Open(kv.Options{
		FS: fs, Dir: dir, StallLimit: time.Minute, Memory: memory,
		CacheBytes:    min(maxCacheBytes, memory.Total()/8),
		MemTableBytes: min(maxMemTableBytes, memory.Total()/32),
		OnFatal:       func(err error) { fatal <- err },
	})
	if err != nil {
		return nil, err
	}
	loader := rdbconv.NewLoader(&commands.Shared{
		Table: CommandTable(), MaxString: kv.MaxValueBytes,
		// Only Redis before 7.0 writes scripts to its AOF, so they get the oldest behavior.
		Scripts: &commands.Scripts{Limit: scriptLimit, Log: func(int, string) {}, RedisVersion: "7.0.15"},
	})
	seq := store.NewEvaluator()
	seq.RaiseFormatWhen(func() int { return kv.LatestVersion })
	s := &state{store: store, seq: seq, loader: loader, fatal: fatal}
	for _, m := range datatypes.Modules() {
		if err := s.write(func(t *kv.Txn) error { return t.EnableModule(m.ID) }); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	return s, nil
}

func (s *state) close() error { return s.store.Close() }

func (s *state) load(p *rdb.Part) error {
	return s.write(func(t *kv.Txn) error { return s.loader.Load(t, p) })
}

func (s *state) execute(db int, args [][]byte) error {
	return s.write(func(t *kv.Txn) error { return s.loader.ExecCommand(t, db, args) })
}

// tryLoad loads a part as the beginning of its key, and discards the effects.
func (s *state) tryLoad(p rdb.Part) error {
	t := s.seq.Begin(rdbconv.LoadTime)
	defer t.Abort()
	p.First = true
	return s.loader.Load(t, &p)
}

func (s *state) write(fn func(*kv.Txn) error) error {
	if s.pendingBytes >= frameBytes {
		if err := s.apply(); err != nil {
			return err
		}
	}
	t := s.seq.Begin(rdbconv.LoadTime)
	defer t.Abort()
	if err := fn(t); err != nil {
		return err
	}
	if effects := t.Effects(); effects != nil {
		lsn := s.store.Applied().LSN + wal.LSN(len(s.pending)) + 1
		s.pending = append(s.pending, wal.Record{LSN: lsn, Kind: t.RecordKind(), Payload: effects})
		s.pendingBytes += len(effects)
		t.Commit(lsn)
	}
	return nil
}

func (s *state) apply() error {
	if len(s.pending) == 0 {
		return nil
	}
	o := wal.FrameOptions{Epoch: 1, Codec: wal.CodecNone, Time: rdbconv.LoadTime}
	frame, err := wal.EncodeFrame(s.store.Applied(), o, s.pending)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- s.store.Apply([]*wal.Frame{frame}) }() // may never return on a full disk
	select {
	case err = <-done:
	case err = <-s.fatal:
	}
	if err != nil {
		return fmt.Errorf("temporary state: %w; choose another directory with --temp-dir", err)
	}
	s.seq.MarkApplied(frame.End().LSN)
	s.pending, s.pendingBytes = nil, 0
	return nil
}

// save writes the state as an RDB file.
func (s *state) save(w io.Writer) error {
	if err := s.apply(); err != nil {
		return err
	}
	v, f := s.store.View(rdbconv.LoadTime), rdb.NewWriter(w, true)
	_, err := rdbconv.Save(v, f, nil)
	if err == nil {
		_, err = f.End()
	}
	return errors.Join(err, v.Close())
}
