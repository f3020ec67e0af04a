package backend

import (
	"errors"

	"repld/internal/redis/resp"
	"repld/wal"
)

// ErrUnknown tells done that a submission may or may not survive (R13).
var ErrUnknown = errors.New("the outcome of this write is unknown")

// ErrClosed is returned by Serve after Shutdown or Close.
var ErrClosed = errors.New("server closed")

// ReadOnly refuses a write on a node that is not the active. It begins as Redis' own text does, because clients look for
// that, and names the epoch and the active, "" if unknown.
func ReadOnly(epoch wal.Epoch, active string) *resp.Error {
	if active == "" {
		return resp.Errorf("READONLY", "You can't write against a read only replica. (epoch %d, the active is not known)", epoch)
	}
	return resp.Errorf("READONLY", "You can't write against a read only replica. (epoch %d, active %s)", epoch, active)
}

// Loading refuses everything that needs state while the node recovers.
func Loading() *resp.Error { return resp.Errorf("LOADING", "Redis is loading the dataset in memory") }

// MasterDown refuses a read on a standby that may not serve stale state.
func MasterDown() *resp.Error {
	return resp.Errorf("MASTERDOWN", "Link with MASTER is down and replica-serve-stale-data is set to 'no'.")
}

// NoReplicas refuses a write, of which nothing was applied, because too few standbys are there.
func NoReplicas() *resp.Error { return resp.Errorf("NOREPLICAS", "Not enough good replicas to write.") }
