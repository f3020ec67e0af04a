package server

import (
	"context"
	"slices"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/wal"
)

// NewLoading returns a server for a node that has no group yet. It logs clients in as [New] does,
// and answers LOADING to all that is not about their connection. status names the node.
func NewLoading(o Options, status backend.Status) (*Server, error) {
	status.Role = backend.RoleActive
	o.Backend = loadingBackend{status}
	o.ReplicatedUsers = false // there are none yet
	s, err := New(o)
	if err == nil {
		s.loading = true
	}
	return s, err
}

// runsWhileLoading leaves out what Redis allows but the next server would not know of, such as
// CONFIG SET and SUBSCRIBE.
func runsWhileLoading(cmd *commands.Command) bool {
	return cmd.Has(commands.NoAuth) || slices.Contains([]string{
		"select", "echo", "info", "shutdown", "client|setname", "client|setinfo", "client|id",
	}, cmd.Full)
}

// loadingBackend implements [backend.Backend] and [backend.Inspector] without any data.
type loadingBackend struct{ status backend.Status }

func (b loadingBackend) Status() backend.Status {
	b.status.Local = b
	return b.status
}

func (loadingBackend) Submit(
	_ context.Context, _ func(backend.Sequence) error, done func(wal.LSN, error),
) {
	done(0, backend.LoadingError())
}

func (loadingBackend) LocalView(time.Time) (backend.LocalView, error) {
	return nil, backend.LoadingError()
}

func (loadingBackend) View(time.Time) (backend.View, error)     { return nil, backend.LoadingError() }
func (loadingBackend) Switchover(context.Context, string) error { return backend.LoadingError() }
func (loadingBackend) Details() backend.Details                 { return backend.Details{Loading: true} }

func (loadingBackend) NeedsConfirmation() bool { return false }
func (loadingBackend) Confirm(done func(bool)) { done(true) }

func (loadingBackend) Active() bool           { return true }
func (loadingBackend) ConfirmActive() bool    { return true }
func (loadingBackend) TryConfirmActive() bool { return true }
func (loadingBackend) Ready() bool            { return true }
func (loadingBackend) ReadyToRead() bool      { return true }
func (loadingBackend) Committed() wal.LSN     { return 0 }

func (loadingBackend) LookAhead(*kv.Lookahead)                                {}
func (loadingBackend) Unwatch(*backend.Watcher)                               {}
func (loadingBackend) EndWait(*backend.Waiter, error) bool                    { return false }
func (loadingBackend) WaitAcked(context.Context, wal.Epoch, wal.LSN, int) int { return 0 }
