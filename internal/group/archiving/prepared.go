package archiving

import (
	"path/filepath"
	"time"

	"repld/internal/base/durable"
	"repld/internal/kv"
	"repld/snapshot"
)

// SeedRestore is the id of the snapshot, and SeedStatus.From, of a state that a restore has
// prepared.
const SeedRestore = "restore"

// installPrepared gives a blank node the state that a restore has prepared for its history, if
// there is one. The result is trusted as little as one from the archive; see [Seeder].
func (s *Seeder) installPrepared() error {
	history := s.o.HistoryID()
	if s.o.Archive.Prepared == "" || history == "" || !s.o.Store.Blank() {
		return nil
	}
	files := s.o.FS
	dir := filepath.Join(s.o.Archive.Prepared, filepath.Base(history))
	if found, err := durable.Exists(files, dir); !found {
		return err
	}
	at, err := kv.ReadPosition(files, dir)
	if err != nil {
		return err
	}
	// A restart installs the state once it has been renamed (R11).
	if err := s.o.Host.SetDataVoter(false); err != nil {
		return err
	}
	return s.o.install(snapshot.Manifest{ID: SeedRestore, Position: at, Created: time.Now()}, dir)
}
