package kv

import (
	"context"

	"repld/internal/base/chanmutex"
	"repld/internal/kv/tables"
)

// tableReader is a store's [tables.Reader], with what keeps it up to date.
type tableReader struct {
	*tables.Reader
	refreshing chanmutex.Mutex
	wanted     chan struct{} // capacity 1
	ctx        context.Context
	stop       context.CancelFunc // called when Close begins
}

func newTableReader(s *Store) *tableReader {
	r := &tableReader{refreshing: chanmutex.New(), wanted: make(chan struct{}, 1)}
	r.ctx, r.stop = context.WithCancel(context.Background())
	p := pebbleOptions(s.o, s.health)
	p.EnsureDefaults()
	r.Reader = tables.NewReader(tables.Options{
		Files:       engineOf(s).files,
		Dir:         s.o.Dir,
		Pebble:      p,
		MaxBytes:    maxMetadataShares * s.o.cacheShare(),
		WantRefresh: r.wantRefresh,
		OnDamage:    s.health.fileDamaged,
	})
	return r
}

func (r *tableReader) wantRefresh() {
	select {
	case r.wanted <- struct{}{}:
	default:
	}
}

// keepTablesFresh runs until the store closes or fails. Reads are right without it, but slower.
func (s *Store) keepTablesFresh() {
	reader := engineOf(s).tables
	for {
		if err := s.refreshTables(); err != nil {
			s.o.Logger.Debug("failed to load the tables", "error", err) // Warm tries again
		}
		select {
		case <-reader.wanted:
		case <-reader.ctx.Done():
			return
		case <-s.health.dead:
			return
		}
	}
}

func (s *Store) refreshTables() error {
	if err := s.acquire(); err != nil {
		return err
	}
	defer s.release()
	e := engineOf(s)
	e.tables.refreshing.Lock()
	defer e.tables.refreshing.Unlock()
	flushed, err := s.DurablyApplied()
	if err != nil {
		return err
	}
	if err := e.tables.Refresh(e.tables.ctx, e.db, flushed.LSN); err != nil {
		return err
	}
	s.divideCache(e.tables.Bytes())
	return nil
}
