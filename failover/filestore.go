package failover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	tokenSuffix  = ".token"
	tempPrefix   = "tmp-"
	maxTokenSize = 64 << 10 // bytes of one stored record
	listRetries  = 16       // how often a reader lists again after racing with pruning
)

// FileStoreOptions configures a FileStore.
type FileStoreOptions struct {
	FS vfs.FS // default vfs.Default
	// Dir is required. It must exist and be durable. If Shared is set, all nodes must mount it.
	Dir    string
	Shared bool          // all nodes use this same directory
	Poll   time.Duration // how often Watch checks for external changes, default 500 ms
	Keep   int           // number of revisions kept for inspection, default 16
	Logger *slog.Logger  // default discards
}

// EnsureDefaults sets unset fields to their defaults.
func (o *FileStoreOptions) EnsureDefaults() {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Poll == 0 {
		o.Poll = 500 * time.Millisecond
	}
	if o.Keep == 0 {
		o.Keep = 16
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error if an option is invalid.
func (o *FileStoreOptions) Validate() error {
	if o.Dir == "" || o.Poll < 0 || o.Keep < 1 {
		return fmt.Errorf("file store: dir %q, poll %s, keep %d: %w", o.Dir, o.Poll, o.Keep, ErrInvalid)
	}
	return nil
}

// FileStore stores each revision of the token in a file named after the revision. A caller claims a
// revision by hard-linking a synced file to that name, which only one caller can do, even across
// processes. It needs no lease and no lock file (failover/DESIGN.md).
//
// FileStore suits a single node, a cluster with manual promotion, or shared storage with a coherent
// namespace: link must be exclusive, and a listing must show all earlier links. If a directory is
// opened twice at the same time on one node, Shared must be set.
type FileStore struct {
	o      FileStoreOptions
	ioLock chan struct{} // capacity 1; serializes this store's file operations

	mu struct {
		sync.Mutex
		err     error
		changed chan struct{} // closed and replaced on each change made through this store
	}
}

var _ Store = (*FileStore)(nil)

// OpenFileStore opens a store and checks that the newest revision is readable. If it is damaged,
// the error names the file (D11). There is no fallback, because an older revision would name a node
// that has lost the token.
func OpenFileStore(o FileStoreOptions) (*FileStore, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s := &FileStore{o: o, ioLock: make(chan struct{}, 1)}
	s.mu.changed = make(chan struct{})
	if _, err := s.Load(context.Background()); err != nil {
		return nil, err
	}
	if o.Shared {
		return s, nil // another node may be about to link its file
	}
	if err := s.removeLeftovers(); err != nil {
		return nil, err
	}
	return s, nil
}

// removeLeftovers removes temporary files left by a crash between creating and linking a file.
func (s *FileStore) removeLeftovers() error {
	names, err := s.o.FS.List(s.o.Dir)
	if err != nil {
		return fmt.Errorf("list token files: %w", err)
	}
	for _, n := range names {
		if !strings.HasPrefix(n, tempPrefix) {
			continue
		}
		if err := s.o.FS.Remove(s.o.FS.PathJoin(s.o.Dir, n)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove leftover token file: %w", err)
		}
	}
	return nil
}

// Shared implements Store.
func (s *FileStore) Shared() bool { return s.o.Shared }

// withIOLock runs do while holding ioLock. Shared storage can hang while its server is unreachable,
// and a system call cannot be canceled. withIOLock therefore returns when ctx ends and leaves do
// running (R12). Later callers likewise wait only until their own contexts end.
func (s *FileStore) withIOLock(ctx context.Context, do func() (Record, error)) (Record, error) {
	stalled := func() error {
		return fmt.Errorf("token files in %s: the storage does not answer: %w", s.o.Dir, context.Cause(ctx))
	}
	if err := ctx.Err(); err != nil {
		return Record{}, err
	}
	select {
	case s.ioLock <- struct{}{}:
	case <-ctx.Done():
		return Record{}, stalled()
	}
	type outcome struct {
		rec Record
		err error
	}
	done := make(chan outcome, 1)
	go func() {
		rec, err := do()
		<-s.ioLock
		done <- outcome{rec, err}
	}()
	select {
	case o := <-done:
		return o.rec, o.err
	case <-ctx.Done():
		return Record{}, stalled()
	}
}

// Load implements Store.
func (s *FileStore) Load(ctx context.Context) (Record, error) {
	return s.withIOLock(ctx, s.load)
}

// load reads the newest revision. The caller must hold ioLock.
func (s *FileStore) load() (Record, error) {
	for range listRetries {
		revs, err := s.listRevisions()
		if err != nil {
			return Record{}, fmt.Errorf("list token files: %w", err)
		}
		if len(revs) == 0 {
			return Record{}, nil
		}
		rec, err := s.read(revs[len(revs)-1])
		if !errors.Is(err, fs.ErrNotExist) {
			return rec, err
		}
	}
	return Record{}, fmt.Errorf("token files in %s change faster than they can be read", s.o.Dir)
}

// CompareAndSet implements Store.
func (s *FileStore) CompareAndSet(ctx context.Context, rev uint64, next Record) (Record, error) {
	return s.withIOLock(ctx, func() (Record, error) { return s.compareAndSet(rev, next) })
}

// compareAndSet implements CompareAndSet. The caller must hold ioLock.
func (s *FileStore) compareAndSet(rev uint64, next Record) (Record, error) {
	if err := s.stickyErr(); err != nil {
		return Record{}, err
	}
	cur, err := s.load()
	if err != nil {
		return Record{}, err
	}
	next, err = Advance(cur, rev, next)
	if err != nil {
		return cur, err
	}
	won, err := s.createRevision(next)
	if err != nil {
		return Record{}, err
	}
	newest, err := s.load()
	if err != nil {
		return Record{}, err
	}
	// A successful link does not win if there is a later revision. Either another node has already
	// replaced the token, or the name was free only because it was pruned while this caller was
	// paused.
	if !won || newest.Rev != next.Rev {
		return newest, fmt.Errorf("token revision %d: %w: revision %d, epoch %d is held by %s", next.Rev, ErrConflict, newest.Rev, newest.Epoch, newest.Holder)
	}
	s.wakeWatchers()
	s.prune(next.Rev)
	return newest, nil
}

func (s *FileStore) stickyErr() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.err
}

// fail records the first error, which every later CompareAndSet returns, and wakes the watchers.
func (s *FileStore) fail(err error) error {
	s.mu.Lock()
	if s.mu.err == nil {
		s.mu.err = err
	}
	err = s.mu.err
	s.mu.Unlock()
	s.wakeWatchers()
	return err
}

// wakeWatchers makes the watchers reload the token.
func (s *FileStore) wakeWatchers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.mu.changed)
	s.mu.changed = make(chan struct{})
}

// Watch implements Store.
func (s *FileStore) Watch(ctx context.Context, after uint64) (Record, error) {
	tick := time.NewTicker(s.o.Poll)
	defer tick.Stop()
	for {
		s.mu.Lock()
		changed, err := s.mu.changed, s.mu.err
		s.mu.Unlock()
		if err != nil {
			return Record{}, err
		}
		rec, err := s.Load(ctx)
		if err != nil || rec.Rev > after {
			return rec, err
		}
		select {
		case <-ctx.Done():
			return Record{}, ctx.Err()
		case <-changed:
		case <-tick.C:
		}
	}
}

// Close ends every Watch and makes later calls other than Load fail. It does not wait for hung
// storage.
func (s *FileStore) Close() error {
	_ = s.fail(fmt.Errorf("token store: %w", ErrClosed)) // an earlier error takes precedence
	return nil
}
