package reshard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/base/strictjson"
	"repld/internal/reshard/protocol"
)

const (
	maxRequestBytes = 16 << 20
	// maxWait is how long a request waits for an event before it is answered with CodePending.
	maxWait = 2 * time.Second
)

// Handle implements [backend.Resharder].
func (s *Service) Handle(ctx context.Context, request []byte) (reply, data []byte) {
	var r protocol.Reply
	req, err := decodeRequest(request)
	if err == nil {
		r, err = s.answer(ctx, req)
	}
	if err != nil {
		r.Error = &protocol.Error{Code: protocol.CodeFailed, Message: err.Error()}
		if code := protocol.CodeOf(err); code != "" {
			r.Error.Code = code
		}
	}
	return encode(r), r.Data
}

func decodeRequest(text []byte) (req protocol.Request, err error) {
	if len(text) > maxRequestBytes {
		return req, refusef("the request has more than %d bytes", maxRequestBytes)
	}
	if err = strictjson.Decode(text, &req); err == nil {
		err = req.Validate()
	}
	if err != nil {
		return req, refusef("invalid request: %v", err)
	}
	return req, nil
}

var errNotActive = protocol.Errorf(protocol.CodeNotActive, "this node is not the active of its group")

// answer executes a valid request.
func (s *Service) answer(ctx context.Context, req protocol.Request) (reply protocol.Reply, err error) {
	if s.o.Sandbox {
		return reply, refusef("this is the fork of a drill")
	}
	if req.Kind != protocol.KindDescribe && (req.Cluster != s.o.Cluster || req.Group != s.o.Group) {
		// The address may have been reused, so the caller must try the others.
		return reply, protocol.Errorf(protocol.CodeNotActive, "the request is for group %s of %s, but this is group %s of %s",
			req.Group, req.Cluster, s.o.Group, s.o.Cluster)
	}
	tm, err := s.activeTerm()
	if err == nil {
		reply, err = tm.dispatch(ctx, req)
	}
	if req.Kind.IsStored() && protocol.CodeOf(err) != protocol.CodeRefused {
		// After the record, which is what the held clients wait for.
		if failed := s.storeMovedFile(req); err == nil {
			err = failed
		}
	}
	cluster, nodes := s.o.Describe()
	reply.Nodes = nodes
	if req.Kind == protocol.KindDescribe {
		reply.Cluster = &cluster
		if err != nil {
			reply.State = &protocol.GroupState{Group: s.o.Group}
		}
		return reply, nil
	}
	return reply, err
}

// activeTerm returns the term of a node that is sure to be the active.
func (s *Service) activeTerm() (*term, error) {
	if tm := s.term.Load(); tm != nil && s.o.Active() && s.o.ConfirmActive() {
		return tm, nil
	}
	return nil, errNotActive
}

func (tm *term) dispatch(ctx context.Context, req protocol.Request) (protocol.Reply, error) {
	ctx, unbind := tm.bind(ctx)
	defer unbind()
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	var state *protocol.GroupState
	var err error
	switch {
	case req.Kind == protocol.KindPull:
		return tm.servePage(ctx, req)
	case req.Kind == protocol.KindDigest:
		return tm.serveDigests(ctx, req)
	case req.Kind == protocol.KindRelay:
		return protocol.Reply{}, tm.acceptRelay(req)
	case req.Kind == protocol.KindState, req.Kind == protocol.KindDescribe:
		state, err = tm.stateWithObstacles(req)
		if err == nil && req.Kind == protocol.KindState {
			state.Service, err = tm.describeService()
		}
	case req.Target:
		state, err = tm.tellTarget(ctx, req)
	default:
		state, err = tm.tellSource(req)
	}
	return protocol.Reply{State: state}, err
}

// errStopped returns the error of a request whose context has ended while it waited for what.
func errStopped(ctx context.Context, what string) error {
	if cause := context.Cause(ctx); !errors.Is(cause, context.DeadlineExceeded) {
		return fmt.Errorf("wait for %s: %w", what, cause)
	}
	return protocol.Errorf(protocol.CodePending, "the group still waits for %s", what)
}
