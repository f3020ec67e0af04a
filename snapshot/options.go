package snapshot

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

// Source creates checkpoints. A checkpoint is a directory with the state as of one exact position.
// Package internal/kv implements Source.
type Source interface {
	// Checkpoint writes into dir, which does not exist yet, and returns the position of what it
	// wrote.
	Checkpoint(dir string) (wal.Position, error)
}

// Progress reports how much of a new snapshot has been hashed.
type Progress struct {
	ID          string
	Done, Total int64 // bytes
}

// ManagerOptions configure a Manager.
type ManagerOptions struct {
	// FS is the file system; default vfs.Default.
	FS vfs.FS
	// Dir is the staging directory, on the file system of the state. It belongs to the Manager,
	// which empties it.
	Dir string
	// Cluster and Group are written into the manifests.
	Cluster, Group string
	// Source makes the checkpoints.
	Source Source
	// Ring, if set, has checkpoints of the same state. The tables that a snapshot shares with the
	// newest of them are not hashed again.
	Ring *Ring
	// LogStart returns the LSN just before the first record of the log. Older snapshots are no
	// longer returned, because a receiver could not continue from them by streaming. If it is nil,
	// all snapshots are usable.
	LogStart func() wal.LSN
	// Keep is how long an unused snapshot is kept so that a receiver can resume; default 10 min.
	Keep time.Duration
	// MaxKept limits the number of snapshots on disk; default 2. If all are in use, an Acquire that
	// needs another one waits.
	MaxKept int
	// Fresh is the maximum age of a snapshot given to a receiver that did not request it by ID;
	// default 2 min.
	Fresh time.Duration
	// OnProgress, if set, is called after each read by the goroutine that hashes a new snapshot.
	OnProgress func(Progress)
	// Logger defaults to discard.
	Logger *slog.Logger
}

// EnsureDefaults sets unset options to their defaults.
func (o *ManagerOptions) EnsureDefaults() {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.LogStart == nil {
		o.LogStart = func() wal.LSN { return 0 }
	}
	if o.Keep == 0 {
		o.Keep = 10 * time.Minute
	}
	if o.MaxKept == 0 {
		o.MaxKept = 2
	}
	if o.Fresh == 0 {
		o.Fresh = 2 * time.Minute
	}
	if o.OnProgress == nil {
		o.OnProgress = func(Progress) {}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error for the first invalid option.
func (o *ManagerOptions) Validate() error {
	switch {
	case o.Dir == "" || o.Source == nil:
		return errors.New("snapshot options: dir and source are required")
	case o.Cluster == "" || o.Group == "":
		return errors.New("snapshot options: cluster and group are required")
	case o.Keep < 0 || o.MaxKept < 1 || o.Fresh < 0:
		return fmt.Errorf("snapshot options out of range: Keep %v, MaxKept %d, Fresh %v", o.Keep, o.MaxKept, o.Fresh)
	}
	return nil
}
