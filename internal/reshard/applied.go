package reshard

import (
	"context"
	"errors"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/wal"
)

// awaitApplied waits until all records that this active has written are committed and applied.
func (s *Service) awaitApplied(ctx context.Context) error {
	return s.o.Run(ctx, func(backend.Sequence) error { return nil })
}

// withState calls fn with the applied state.
func (s *Service) withState(fn func(*kv.Store) error) error {
	st, release, err := s.o.Acquire()
	if err != nil {
		return err
	}
	defer release()
	return fn(st)
}

// withView is like withState.
func (s *Service) withView(fn func(*kv.ReadView) error) error {
	return s.withState(func(st *kv.Store) error {
		v := st.View(time.Now())
		return errors.Join(fn(v), v.Close())
	})
}

func (s *Service) appliedMarks() (m marks, err error) {
	err = s.withView(func(v *kv.ReadView) (err error) { m, err = readMarks(v); return err })
	return m, err
}

func (s *Service) appliedPosition() (at wal.Position, err error) {
	err = s.withState(func(st *kv.Store) error { at = st.Applied(); return nil })
	return at, err
}

// snapshot is a kv.Snapshot that keeps its store open.
type snapshot struct {
	*kv.Snapshot
	release func()
}

func (s *Service) takeSnapshot() (snapshot, error) {
	st, release, err := s.o.Acquire()
	if err != nil {
		return snapshot{}, err
	}
	sn, err := st.Snapshot()
	if err != nil {
		release()
		return snapshot{}, err
	}
	return snapshot{sn, release}, nil
}

func (sn snapshot) close() {
	_ = sn.Close() // it fails only if the store has failed, which reports that itself
	sn.release()
}
