package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"reflect"
)

// Op declares an operation: a POST of a Req, answered by a stream of progress events and a Res.
// Everything but the work itself follows from the declaration:
//
//	Handle   decodes a request, audits it, and forwards it to the node that must run it
//	Run      does the same for a caller in the process, without an audit entry
//	Call     sends it through a [Client]
//
// The zero value of each field but Path and Field is the safe choice: the operation is audited,
// runs on the node that receives it, and is refused by a witness.
type Op[Req, Res any] struct {
	Path string
	// Field is the key of the result in the last event. It is empty if Res is [None]. A failed
	// operation also has a result, such as the reasons of a refusal, unless OmitFailed is set.
	Field      string
	OmitFailed bool

	// Detached lets the operation continue after its client has disconnected. Set it if stopping
	// halfway does harm, as in a promotion.
	Detached bool
	// ReadOnly, if not nil, selects the requests that change nothing. They are not audited.
	ReadOnly func(Req) bool
	// MaxRequest is the size limit of a request in bytes. Default 64 KiB.
	MaxRequest int64

	RunsOn Route
	// NoActive is the message with which an operation for the [ActiveNode] fails if there is none.
	NoActive string
	// MinProtocol is the first peer protocol version that has the operation, or 0. The request is
	// refused instead of being forwarded to an older node.
	MinProtocol int

	OnWitness WitnessAction
	// Refusal, if not nil, is the outcome on a witness that refuses, in place of status 404.
	Refusal func(witness Options) error
}

// None is the request or the result of an operation that has none.
type None struct{}

// Func does the work of an operation. It may return an [*Error] to choose the code that the caller
// sees; any other error becomes [CodeFailed]. It may call emit from one goroutine at a time, until
// it returns.
type Func[Req, Res any] func(ctx context.Context, req Req, emit func(Event)) (Res, error)

// Route selects the data node that runs an operation.
type Route int

const (
	// ReceivingNode is the node that receives the request.
	ReceivingNode Route = iota
	// NamedNode is the node in the request's field Node, or the receiving node if that is empty.
	// The field is cleared when the request is forwarded, so that it is forwarded only once.
	NamedNode
	// ActiveNode is the active. Any other node forwards the request to the holder of its epoch.
	ActiveNode
)

// WitnessAction is what a witness does with an operation. A data node accepts a request from a
// witness only if its own allowlist has the path, whatever is declared here.
type WitnessAction int

const (
	// WitnessRefuses tells the operator to use a data node.
	WitnessRefuses WitnessAction = iota
	// WitnessForwards sends the request to the [NamedNode] if the operation runs there, and
	// otherwise to the active.
	WitnessForwards
	// WitnessProxies relays the request to any connected data node; see [ProxiedByWitness].
	WitnessProxies
)

// Handle makes s serve the operation. do runs on the node that RunsOn selects.
func (op Op[Req, Res]) Handle(s *Server, do Func[Req, Res]) {
	op.serve(s, func(ctx context.Context, req Req, emit func(Event)) (none Res, err error) {
		node, err := op.remoteNode(&s.o, &req)
		switch {
		case err != nil:
			return none, err
		case node != "":
			return op.Forward(ctx, s, node, req, emit)
		}
		return do(ctx, req, emit)
	})
}

// Intercept puts around in front of an operation that s handles. around runs on every node that the
// request passes, and calls next to have it forwarded or executed.
func (op Op[Req, Res]) Intercept(s *Server, around func(next Func[Req, Res]) Func[Req, Res]) {
	op.serve(s, around(s.routes[op.Path].run.(Func[Req, Res])))
}

func (op Op[Req, Res]) serve(s *Server, run Func[Req, Res]) {
	s.routes[op.Path] = route{Handler: op.streamHandler(&s.o, run), run: run}
}

// Handler serves an operation that belongs to no [Server], and that is never forwarded. It uses
// only the Audit and the Logger of o.
func (op Op[Req, Res]) Handler(o Options, do func(context.Context, Req) error) http.Handler {
	return op.ResultHandler(o, func(ctx context.Context, req Req, _ func(Event)) (none Res, err error) {
		return none, do(ctx, req)
	})
}

// ResultHandler is like [Op.Handler], for an operation with a result.
func (op Op[Req, Res]) ResultHandler(o Options, do Func[Req, Res]) http.Handler {
	o.ensureDefaults()
	return op.streamHandler(&o, do)
}

// Run runs the operation as if s had received it. emit may be nil.
func (op Op[Req, Res]) Run(ctx context.Context, s *Server, req Req, emit func(Event)) (none Res, err error) {
	run, ok := s.routes[op.Path].run.(Func[Req, Res])
	if !ok {
		return none, s.errNotServed(op.Path)
	}
	if emit == nil {
		emit = func(Event) {}
	}
	return run(ctx, req, emit)
}

// RunFor is like Run for a caller that is not an admin client, and writes an audit entry. While the
// operation fails, it is repeated if again returns true.
func (op Op[Req, Res]) RunFor(ctx context.Context, s *Server, who Caller, req Req, again func(error) bool) (res Res, err error) {
	done := s.o.record(who, op.Path, req)
	ctx = context.WithValue(ctx, callerKey{}, who)
	for {
		if res, err = op.Run(ctx, s, req, nil); err == nil || !again(err) {
			done(err)
			return res, err
		}
	}
}

// Call sends the request through c, and passes each progress event to on, which may be nil. A
// failure that the node reports is an [*Error], and may come with a result.
func (op Op[Req, Res]) Call(ctx context.Context, c *Client, req Req, on func(Event)) (none Res, err error) {
	body, err := json.Marshal(req)
	if err != nil {
		return none, fmt.Errorf("encode request: %w", err)
	}
	last, err := c.post(ctx, op.Path, "application/json", bytes.NewReader(body), on)
	return decodeResult[Res](c.name, op.Field, last, err)
}

// Forward sends the request from s to another node, and relays its progress to emit. Only a handler
// that chooses the node itself needs to call it.
func (op Op[Req, Res]) Forward(ctx context.Context, s *Server, node string, req Req, emit func(Event)) (none Res, err error) {
	if op.MinProtocol > 0 && s.o.Peers.IsOlderThan(node, op.MinProtocol) {
		return none, RefusedErrorf("node %s runs an older version without this command: upgrade it", node)
	}
	body, err := json.Marshal(req)
	if err != nil {
		return none, err
	}
	last, err := s.o.Peers.Forward(ctx, node, op.Path, bytes.NewReader(body), emit)
	return decodeResult[Res]("node "+node, op.Field, last, err)
}

// remoteNode returns the node that must run req, or "" if that is this one.
func (op Op[Req, Res]) remoteNode(o *Options, req *Req) (string, error) {
	switch op.RunsOn {
	case NamedNode:
		return takeRemoteName(req, o.Node), nil
	case ActiveNode:
		return o.remoteActive(cmp.Or(op.NoActive, "there is no active node; see replctl status"))
	default:
	}
	return "", nil
}

// takeRemoteName returns the field Node of *req and clears it, unless it names self.
func takeRemoteName(req any, self string) string {
	field := reflect.ValueOf(req).Elem().FieldByName("Node")
	node := field.String()
	if node == self {
		return ""
	}
	field.SetString("")
	return node
}

// serveOnWitness makes the server of a witness forward or refuse the operation.
func (op Op[Req, Res]) serveOnWitness(s *Server) {
	switch {
	case op.OnWitness == WitnessForwards:
		op.serve(s, func(ctx context.Context, req Req, emit func(Event)) (none Res, err error) {
			node, err := op.nodeForWitness(&s.o, &req)
			if err != nil {
				return none, err
			}
			return op.Forward(ctx, s, node, req, emit)
		})
	case op.Refusal != nil:
		op.serve(s, func(context.Context, Req, func(Event)) (none Res, err error) { return none, op.Refusal(s.o) })
	}
}

// nodeForWitness returns the node to which a witness forwards req.
func (op Op[Req, Res]) nodeForWitness(o *Options, req *Req) (string, error) {
	if op.RunsOn != NamedNode {
		return o.remoteActive("no active is known")
	}
	if node := takeRemoteName(req, o.Node); node != "" {
		return node, nil
	}
	return "", o.errHoldsNoData("name the node to " + path.Base(op.Path))
}

func (op Op[Req, Res]) proxiedAt(path string) bool {
	return op.OnWitness == WitnessProxies && op.Path == path
}

// streamHandler returns the handler that decodes a request, audits it and streams its events.
func (op Op[Req, Res]) streamHandler(o *Options, run Func[Req, Res]) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !requireMethod(w, r, http.MethodPost) {
			return
		}
		var req Req
		if err := decodeRequest(w, r, cmp.Or(op.MaxRequest, maxRequestBytes), &req); err != nil {
			writeError(w, http.StatusBadRequest, &Error{Code: CodeUsage, Message: err.Error()})
			return
		}
		ctx, events := r.Context(), newEventWriter(w)
		if op.Detached {
			if events.failed || ctx.Err() != nil {
				// The request may be stale: this process may have been frozen while the client
				// retried on another node.
				o.Logger.Warn("admin request not executed: the client has disconnected",
					"path", r.URL.Path, "request", requestText(req))
				return
			}
			ctx = context.WithoutCancel(ctx)
		}
		done := func(error) {}
		if op.ReadOnly == nil || !op.ReadOnly(req) {
			done = o.record(requestCaller(r), r.URL.Path, req)
		}
		res, err := run(ctx, req, events.emit)
		done(err)
		if err != nil && op.OmitFailed {
			events.finish("", nil, err)
			return
		}
		events.finish(op.Field, res, err)
	}
}
