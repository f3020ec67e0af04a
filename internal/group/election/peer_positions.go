package election

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/aligntick"
	"repld/internal/base/durable"
)

// PeerPositions stores the highest log position that each peer has reported in a heartbeat. A peer
// that was restored from an older copy cannot detect that itself, because its log, state and epoch
// file agree. Only other nodes can, so the promotion rule asks them (failover.Answer.Seen; R11,
// fault H2).
//
// The file `seen` is replaced every seenSaveInterval while positions change, and at a clean
// shutdown. A running node knows the positions up to the last heartbeat; after a power loss it
// knows only those last saved.
type PeerPositions struct {
	mu struct {
		sync.Mutex
		by      map[string]failover.ObservedPosition
		changed bool
	}
	fs     vfs.FS
	dir    string
	logger *slog.Logger
}

const (
	seenFile         = "seen"
	seenSaveInterval = 5 * time.Second
	maxSeenBytes     = 64 << 10
)

// peerPositionsRecord is the file format: the encoded positions and their checksum.
type peerPositionsRecord struct {
	Sum   uint32          `json:"crc32c"`
	Peers json.RawMessage `json:"peers"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Open loads the persisted positions. An unreadable file is an error, because it may hold the only
// evidence that keeps an older copy of a peer from being promoted (R20).
func (s *PeerPositions) Open(files vfs.FS, dir string, logger *slog.Logger) error {
	s.fs, s.dir, s.logger = files, dir, logger
	by, err := readPeerPositions(files, s.path())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("load peer positions: %w; check that no other node runs on an older copy "+
			"of its data directory, then remove %s", err, s.path())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.by = by; by == nil {
		s.mu.by = map[string]failover.ObservedPosition{}
	}
	return nil
}

func (s *PeerPositions) path() string { return s.fs.PathJoin(s.dir, seenFile) }

func readPeerPositions(files vfs.FS, path string) (map[string]failover.ObservedPosition, error) {
	b, err := durable.ReadFile(files, path, maxSeenBytes)
	if err != nil {
		return nil, err
	}
	var r peerPositionsRecord
	if err := json.Unmarshal(b, &r); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if sum := crc32.Checksum(r.Peers, castagnoli); sum != r.Sum {
		return nil, fmt.Errorf("read %s: checksum is %08x, expected %08x", path, sum, r.Sum)
	}
	var by map[string]failover.ObservedPosition
	if err := json.Unmarshal(r.Peers, &by); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return by, nil
}

// Observe records the position in a peer's heartbeat. Within one incarnation the highest position
// is kept. A new incarnation starts over, because it lacks the previous one's data.
func (s *PeerPositions) Observe(b failover.Beat) {
	if b.Inc == "" {
		return // sent by an older version
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.mu.by[b.Node]
	if was.Incarnation == b.Inc && !b.Position.Ahead(was.Position) {
		return
	}
	s.mu.by[b.Node] = failover.ObservedPosition{Incarnation: b.Inc, Position: b.Position}
	s.mu.changed = true
}

func (s *PeerPositions) All() map[string]failover.ObservedPosition {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.mu.by)
}

// Run saves changes periodically, and once more when ctx is done. A failed write is retried at the
// next interval.
func (s *PeerPositions) Run(ctx context.Context) error {
	t := aligntick.NewTicker(seenSaveInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			s.save()
			return nil
		}
		s.save()
	}
}

func (s *PeerPositions) save() {
	s.mu.Lock()
	changed, by := s.mu.changed, maps.Clone(s.mu.by)
	s.mu.changed = false
	s.mu.Unlock()
	if !changed {
		return
	}
	if err := writePeerPositions(s.fs, s.dir, by); err != nil {
		s.logger.Warn("failed to save peer positions", "error", err)
		s.mu.Lock()
		s.mu.changed = true
		s.mu.Unlock()
	}
}

// writePeerPositions replaces the file atomically and durably.
func writePeerPositions(files vfs.FS, dir string, by map[string]failover.ObservedPosition) error {
	peers, err := json.Marshal(by)
	if err != nil {
		return err
	}
	b, err := json.Marshal(peerPositionsRecord{Sum: crc32.Checksum(peers, castagnoli), Peers: peers})
	if err != nil {
		return err
	}
	return durable.ReplaceFile(files, files.PathJoin(dir, seenFile), b)
}
