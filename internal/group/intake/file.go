package intake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/rdb"
	"repld/internal/redis/transfer"
)

// File is what is asked for a file.
type File struct {
	Name     string
	Merge    bool // into a state that has keys: those of the file take the place of others of the same names
	LeaveOut bool // what cannot be kept here, instead of refusing the file
}

// Loaded is what became of it.
type Loaded struct {
	Keys, Libraries  int64
	Expired, LeftOut int64
}

// Errors of Load.
var (
	ErrBusy     = errors.New("another import is going on")
	ErrNotEmpty = errors.New("the state is not empty")
)

// begin makes the state one that takes m in, if it may.
func (i *Intake) begin(ctx context.Context, m mark) error {
	return i.record(ctx, func(t *kv.Txn) error {
		if _, ok, err := markOf(t); ok || err != nil {
			return cmp.Or(err, ErrBusy)
		}
		for db := range kv.Databases {
			t.Use(db)
			if n, err := t.Len(); err != nil {
				return err
			} else if n > 0 && !m.Merge {
				return fmt.Errorf("%w: database %d has %d keys", ErrNotEmpty, db, n)
			}
		}
		return keepMark(t, m)
	})
}

// undoTime is how long a failed import may take to leave nothing behind; what is left then is removed by Run.
const undoTime = 10 * time.Second

// Load brings a file into the state.
func (i *Intake) Load(ctx context.Context, r io.Reader, req File) (done Loaded, err error) {
	if !i.lockSoon(ctx) {
		return done, ErrBusy
	}
	defer i.busy.Unlock()
	if _, ok := i.mark(); ok {
		return done, ErrBusy // what was broken off is removed first
	}
	f, err := rdb.Open(r)
	if err != nil {
		return done, err
	}
	m := mark{Cluster: i.o.Cluster, File: req.Name, Merge: req.Merge}
	i.shut(true, m)
	if err := i.begin(ctx, m); err != nil {
		i.giveUp(m)
		return done, err
	}
	l := loading{stream: i.stream(ctx), loader: i.o.Loader(), req: req, now: time.Now().UnixMilli(), file: f}
	err = f.Each(l.take)
	if err == nil {
		err = l.flush()
	}
	if err = errors.Join(err, l.wait()); err == nil {
		err = i.record(ctx, func(t *kv.Txn) error { return t.DropSetting(setting) })
	}
	if err != nil {
		i.giveUp(m)
		return l.done, err
	}
	i.shut(false, m)
	return l.done, nil
}

// giveUp leaves nothing of an import that has failed. If that does not succeed Run does it.
func (i *Intake) giveUp(m mark) {
	ctx, cancel := context.WithTimeout(context.Background(), undoTime)
	defer cancel()
	err := i.record(ctx, func(*kv.Txn) error { return nil }) // what is on its way has arrived then
	if _, begun := i.mark(); err == nil && !begun {
		i.shut(false, m)
		return
	}
	if err := i.undo(ctx, m); err != nil && i.o.Active() {
		i.o.Logger.Warn("import is not removed yet", "error", err)
		i.wake()
	}
}

// loading takes the parts of a file.
type loading struct {
	*stream
	loader *transfer.Loader
	file   *rdb.File
	req    File
	now    int64
	done   Loaded

	batch []rdb.Part
	from  int64         // where in the file it begins
	pass  bool          // the rest of the key is passed over
	read  *atomic.Int64 // is told how far it is; may be nil
	wrong bool          // something in the file cannot be kept
}

// So much of a file goes into one record.
const (
	batchParts = 500
	batchBytes = 256 << 10
)

func (l *loading) take(p *rdb.Part) error {
	if p.Library != nil {
		l.done.Libraries++
		l.batch = append(l.batch, *p)
		return l.flush()
	}
	if p.First {
		l.pass = p.ExpireAt != 0 && p.ExpireAt <= l.now // 0: its source says when it is over
		if l.pass {
			l.done.Expired++
		}
	}
	if l.pass {
		return nil
	}
	if why := transfer.Misfit(p); why != "" {
		if !l.req.LeaveOut || !p.First {
			l.wrong = true
			return fmt.Errorf("key %.100q of database %d cannot be kept: %s", p.Key, p.DB, why)
		}
		l.done.LeftOut++
		l.pass = true
		return nil
	}
	if p.Last {
		l.done.Keys++
	}
	long := p.Type == rdb.String && len(p.Text) >= kv.LongString
	if long {
		if err := l.flush(); err != nil {
			return err
		}
		return l.long(*p)
	}
	l.batch = append(l.batch, *p)
	if !p.Last || len(l.batch) >= batchParts || l.file.Position()-l.from >= batchBytes {
		return l.flush()
	}
	return nil
}

func (l *loading) flush() error {
	l.from = l.file.Position()
	if l.read != nil {
		l.read.Store(l.from)
	}
	if len(l.batch) == 0 {
		return nil
	}
	err := l.write(func(t *kv.Txn) error {
		for i := range l.batch {
			if err := l.loader.Load(t, &l.batch[i]); err != nil {
				return err
			}
		}
		return nil
	})
	clear(l.batch)
	l.batch = l.batch[:0]
	return err
}

// long writes a long string by several records.
func (l *loading) long(p rdb.Part) error {
	u := kv.NewUpload(p.Key, p.Text)
	defer u.End()
	for u.Left() > 0 {
		before := u.Left()
		if err := l.write(func(t *kv.Txn) error { t.Use(p.DB); return t.Upload(u) }); err != nil {
			return err
		}
		if u.Left() == before {
			return errors.Join(errors.New("a long string was not written"), l.wait())
		}
	}
	return l.write(func(t *kv.Txn) error { t.Uploaded(u); return l.loader.Load(t, &p) })
}
