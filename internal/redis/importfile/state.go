package importfile

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/membudget"
	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/datatypes"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
)

const (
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
	options kv.Options
	store   *kv.Store
	records *kv.Unlogged
	loader  *rdbconv.Loader
}

// openState creates a state in subdirectories of dir.
func openState(fs vfs.FS, dir string, memory *membudget.Budget) (*state, error) {
	s := &state{options: kv.Options{
		FS: fs, Dir: fs.PathJoin(dir, "initial"), StallLimit: time.Minute, Memory: memory,
		CacheBytes:    min(maxCacheBytes, memory.Total()/8),
		MemTableBytes: min(maxMemTableBytes, memory.Total()/32),
	}}
	if err := s.open(); err != nil {
		return nil, err
	}
	s.loader = rdbconv.NewLoader(&commands.Shared{
		Table: CommandTable(), MaxString: kv.MaxValueBytes,
		// Only Redis before 7.0 writes scripts to its AOF, so they get the oldest behavior.
		Scripts: &commands.Scripts{Limit: scriptLimit, Log: func(int, string) {}, RedisVersion: "7.0.15"},
	})
	for _, m := range datatypes.Modules() {
		err := s.records.Write(func(t *kv.Txn) error { return t.EnableModule(m.ID) })
		if err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	return s, nil
}

func (s *state) open() error {
	store, err := kv.Open(s.options)
	if err != nil {
		return err
	}
	s.store = store
	s.records = store.NewUnlogged(rdbconv.LoadTime)
	return nil
}

func (s *state) close() error { return s.store.Close() }

func (s *state) load(p *rdb.Part) error {
	return s.records.Write(func(t *kv.Txn) error { return s.loader.Load(t, p) })
}

func (s *state) execute(db int, args [][]byte) error {
	return s.records.Write(func(t *kv.Txn) error { return s.loader.ExecCommand(t, db, args) })
}

// tryLoad loads a part as the beginning of its key, and discards the effects.
func (s *state) tryLoad(p rdb.Part) error {
	p.First = true
	return s.records.Try(func(t *kv.Txn) error { return s.loader.Load(t, &p) })
}

// bulkLoad replaces a state without keys by the one that fill builds.
func (s *state) bulkLoad(
	ctx context.Context, fill func(*rdbconv.BulkLoad) error, progress func(done, total int64),
) error {
	fs, scratch := s.options.FS, s.options.Dir
	s.options.Dir = fs.PathJoin(fs.PathDir(scratch), "loaded")
	b, err := s.loader.NewBulkLoad(ctx, s.records, s.options.Dir)
	if err != nil {
		return err
	}
	if err = fill(b); err == nil {
		_, err = b.Finish(s.store.Applied(), progress)
	}
	if err := errors.Join(err, b.Close()); err != nil {
		return err
	}
	if err := errors.Join(s.close(), fs.RemoveAll(scratch)); err != nil {
		return err
	}
	return s.open()
}

// save writes the state as an RDB file.
func (s *state) save(w io.Writer) error {
	if err := s.records.Apply(); err != nil {
		return err
	}
	v, f := s.store.View(rdbconv.LoadTime), rdb.NewWriter(w, true)
	_, err := rdbconv.Save(v, f, nil)
	if err == nil {
		_, err = f.End()
	}
	return errors.Join(err, v.Close())
}
