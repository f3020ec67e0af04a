package sealing

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"time"

	"repld/internal/archive"
	"repld/internal/base/durable"
	"repld/internal/base/maxprocs"
	"repld/internal/recovery"
	"repld/internal/restore/copies"
	"repld/internal/sharding"
	"repld/wal"
)

// prepareRequest is the request of callPrepare. callState and callDiscard use only History.
type prepareRequest struct {
	History string `json:"history"`
	Addr    string `json:"addr"` // of the coordinator
	// Start and End are those of the copy's log, and its state is at End. They differ if the target
	// is inside a frame. Then only Start is in the former history.
	Start   wal.Position `json:"start"`
	End     wal.Position `json:"end"`
	Bytes   int64        `json:"bytes"` // of the state
	NoLocal bool         `json:"no_local,omitempty"`
	// Extend is set under the seal. The node then only continues the state that it has.
	Extend bool `json:"extend,omitempty"`
}

// prepareReport is a line of the response. The last one has From or Error.
type prepareReport struct {
	Message string  `json:"message,omitempty"`
	Percent float64 `json:"percent,omitempty"`
	From    string  `json:"from,omitempty"`
	Error   string  `json:"error,omitempty"`
}

var historyPattern = regexp.MustCompile(`^[A-Z2-7-]{1,64}$`)

// unfinishedName is that of a prepared state while it is changed or deleted. Under the id of its
// history, it is always complete.
const unfinishedName = "unfinished"

func (s *Service) decodePrepare(from string, body *json.Decoder) (req prepareRequest, _ error) {
	err := errors.Join(body.Decode(&req), s.o.Peers.CheckCoordinator(s.o.Group, from))
	if err == nil && !historyPattern.MatchString(req.History) {
		return req, fmt.Errorf("%q is not the id of a history", req.History)
	}
	return req, err
}

func (s *Service) servePrepare(
	ctx context.Context, w http.ResponseWriter, from string, body *json.Decoder,
) error {
	req, err := s.decodePrepare(from, body)
	if err != nil {
		return err
	}
	_ = http.NewResponseController(w).Flush() // writes fail only if the caller has left
	p := &preparation{
		Service: s, req: req, coordinator: sharding.Endpoint{Node: from, Addr: req.Addr},
		dir: filepath.Join(s.o.Prepared(), unfinishedName),
		send: func(r prepareReport) {
			_ = json.NewEncoder(w).Encode(r)
			_ = http.NewResponseController(w).Flush()
		},
	}
	source, err := p.run(ctx)
	if err != nil {
		p.send(prepareReport{Error: err.Error()})
		return nil
	}
	s.o.Logger.Info("prepared the restored state", "history", req.History, "from", source)
	p.send(prepareReport{From: source})
	return nil
}

// preparation builds the restored state on a future standby.
type preparation struct {
	*Service
	req         prepareRequest
	coordinator sharding.Endpoint
	dir         string
	send        func(prepareReport)
}

func (p *preparation) options() recovery.Options {
	return recovery.Options{
		FS: p.o.FS, Dir: p.dir, Leave: p.o.CopyOverhead,
		Progress: func(message string, percent float64) { p.send(prepareReport{Message: message, Percent: percent}) },
	}
}

// run returns where the state has come from. After an error, there is none.
func (p *preparation) run(ctx context.Context) (source string, err error) {
	if err := occupy(ctx, p.preparing); err != nil {
		return "", err
	}
	defer func() { <-p.preparing }()
	defer signal(p.stateKept)
	defer maxprocs.BeginLong()()
	finished := filepath.Join(p.o.Prepared(), p.req.History)
	if p.req.Extend {
		source, err = p.extend(ctx, finished)
	} else {
		source, err = p.build(ctx)
	}
	if err != nil {
		p.deleteState(p.dir)
		return "", err
	}
	p.deleteState(p.o.Planned())
	return source, durable.Rename(p.o.FS, p.dir, finished)
}

func (p *preparation) extend(ctx context.Context, finished string) (source string, _ error) {
	if err := durable.Rename(p.o.FS, finished, p.dir); err != nil {
		return "", err
	}
	state, err := recovery.Open(p.options(), time.Time{})
	if err != nil {
		return "", err
	}
	err = state.Advance(ctx, p.completion(ctx), recovery.Target{LSN: p.req.Start.LSN})
	err = cmp.Or(err, checkAt(state.Point.At, p.req.Start), state.Flush())
	return "node " + p.coordinator.Node, errors.Join(err, state.Close())
}

func (p *preparation) build(ctx context.Context) (source string, _ error) {
	if err := p.deletePrepared(func(string) bool { return true }); err != nil {
		return "", err
	}
	if err := errors.Join(p.checkSpace(0), durable.MakeDir(p.o.FS, p.o.Prepared())); err != nil {
		return "", err
	}
	for _, local := range p.o.LocalStates() {
		if p.req.NoLocal || local.Position.LSN > p.req.Start.LSN || local.Position.Ahead(p.req.Start) {
			continue
		}
		err := p.buildFrom(ctx, local)
		if err == nil || ctx.Err() != nil {
			return local.Name, err
		}
		p.o.Logger.Warn("a local state does not lead to the restored one", "path", local.Dir, "error", err)
		p.send(prepareReport{Message: fmt.Sprintf("warning: %s was not used: %v", local.Name, err)})
		if err := p.o.FS.RemoveAll(p.dir); err != nil {
			return "", err
		}
	}
	p.deleteState(p.o.Planned())
	if err := p.receiveState(ctx); err != nil {
		return "", err
	}
	return "node " + p.coordinator.Node, p.checkFiles(ctx, p.req.End)
}

func (p *preparation) buildFrom(ctx context.Context, local copies.LocalState) error {
	base := recovery.Checkpoint(local.Dir, local.Position, time.Time{})
	log := recovery.Join(p.ownLog(ctx), recovery.FromArchive(ctx, p.listArchive), p.completion(ctx))
	state, err := recovery.Build(ctx, p.options(), base, log, recovery.Target{LSN: p.req.Start.LSN})
	if err != nil {
		return err
	}
	if err := state.Close(); err != nil {
		return err
	}
	return p.checkFiles(ctx, p.req.Start)
}

func (p *preparation) checkFiles(ctx context.Context, want wal.Position) error {
	at, err := p.options().CheckFiles(ctx, nil)
	return cmp.Or(err, checkAt(at, want))
}

func checkAt(at, want wal.Position) error {
	if at != want {
		return fmt.Errorf("the state is at %s instead of %s", at, want)
	}
	return nil
}

// checkSpace returns an error unless the node can go on running after it has written some bytes.
func (s *Service) checkSpace(bytes int64) error {
	return recovery.Options{FS: s.o.FS, Dir: s.o.Prepared(), Leave: s.o.CopyOverhead}.CheckSpace(bytes)
}

// ownLog returns the log of this node if that has the target. Otherwise it may have diverged.
func (p *preparation) ownLog(ctx context.Context) archive.Frames {
	hasTarget := false
	_, _ = p.o.ReadLogAfter(p.o.Data, p.req.Start.LSN-1, func(f *wal.Frame) error {
		hasTarget = f.End() == p.req.Start
		return archive.ErrStop
	})
	if !hasTarget {
		return nil
	}
	return recovery.FromDir(ctx, p.o.FS, p.o.Log(p.o.Data))
}

func (p *preparation) listArchive(ctx context.Context) (archive.Log, error) {
	opening, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	own, err := p.openArchive(opening)
	if err != nil {
		return archive.Log{}, err
	}
	return own.Log(ctx)
}

// completion returns the frames that the coordinator has appended to its copy.
func (p *preparation) completion(ctx context.Context) archive.Frames {
	return func(from wal.Position, fn func(*wal.Frame) error) error {
		req := framesRequest{Restored: p.req.History, After: from.LSN}
		return p.call(ctx, p.coordinator, callFrames, req, func(r io.Reader) error {
			return recovery.FromStream(ctx, r, p.req.Start)(from, fn)
		})
	}
}
