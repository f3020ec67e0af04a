// Package maintenancefile stores whether an operator has suspended automatic role changes. It is
// portable, because replctl verifies the file too.
package maintenancefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
)

// Maintenance stores this node's view of maintenance mode, in which automatic role changes are
// suspended. The setting is persisted in the file `maintenance` and propagated by heartbeats. The
// highest version wins.
type Maintenance struct {
	fs  vfs.FS
	dir string
	// write serializes writes of the file. Readers, such as heartbeats, do not take it and so never
	// wait for the disk.
	write sync.Mutex
	value atomic.Pointer[failover.Maintenance]
}

const maxMaintenanceBytes = 16 << 10

// Open loads the persisted setting.
func (h *Maintenance) Open(files vfs.FS, dir string) error {
	h.fs, h.dir = files, dir
	said := new(failover.Maintenance)
	text, err := durable.ReadFile(files, h.path(), maxMaintenanceBytes)
	if err == nil {
		err = json.Unmarshal(text, said)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w; remove the file if failover should not be paused", h.path(), err)
	}
	h.value.Store(said)
	return nil
}

func (h *Maintenance) path() string { return h.fs.PathJoin(h.dir, datadir.Maintenance) }

func (h *Maintenance) Get() failover.Maintenance { return *h.value.Load() }

// Set persists next if it is newer than the current setting, and reports whether it was.
func (h *Maintenance) Set(next failover.Maintenance) (bool, error) {
	h.write.Lock()
	defer h.write.Unlock()
	if !next.Newer(h.Get()) {
		return false, nil
	}
	text, err := json.Marshal(next)
	if err == nil {
		err = durable.ReplaceFile(h.fs, h.path(), text)
	}
	if err != nil {
		return false, fmt.Errorf("write maintenance: %w", err)
	}
	h.value.Store(&next)
	return true, nil
}
