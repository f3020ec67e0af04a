package admin

import (
	"context"
	"net/http"
	"net/url"
	"reflect"
	"strconv"

	"repld/wal"
)

// Query declares a read: a GET with the parameters Req, answered by one JSON document of type Res.
// The receiving node answers it. It is not audited, and is canceled when its client disconnects.
type Query[Req Params[Req], Res any] struct {
	Path string
	// Refusal, if not nil, is the answer of a witness that has no handler, in place of status 404.
	Refusal func(witness Options) error
}

// Params are the parameters of a [Query], which travel in the URL.
type Params[T any] interface {
	encode() url.Values
	decode(url.Values) (T, error)
}

// Handle makes s answer the query with ask. A nil slice is sent as an empty array.
func (q Query[Req, Res]) Handle(s *Server, ask func(context.Context, Req) (Res, error)) {
	handler := func(w http.ResponseWriter, r *http.Request) {
		if !requireMethod(w, r, http.MethodGet) {
			return
		}
		var req Req
		var res Res
		req, err := req.decode(r.URL.Query())
		if err == nil {
			res, err = ask(r.Context(), req)
		}
		if err != nil {
			writeFailure(w, err)
			return
		}
		if v := reflect.ValueOf(&res).Elem(); v.Kind() == reflect.Slice && v.IsNil() {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		}
		writeJSON(w, http.StatusOK, res)
	}
	s.routes[q.Path] = route{Handler: http.HandlerFunc(handler), run: ask}
}

// Run answers the query as if s had received it.
func (q Query[Req, Res]) Run(ctx context.Context, s *Server, req Req) (none Res, err error) {
	ask, ok := s.routes[q.Path].run.(func(context.Context, Req) (Res, error))
	if !ok {
		return none, s.errNotServed(q.Path)
	}
	return ask(ctx, req)
}

// Call sends the query through c.
func (q Query[Req, Res]) Call(ctx context.Context, c *Client, req Req) (res Res, err error) {
	err = c.getJSON(ctx, q.URL(req), &res)
	return res, err
}

// URL returns the path of the query with the parameters req.
func (q Query[Req, Res]) URL(req Req) string {
	if params := req.encode(); len(params) > 0 {
		return q.Path + "?" + params.Encode()
	}
	return q.Path
}

func (q Query[Req, Res]) serveOnWitness(s *Server) {
	if q.Refusal != nil {
		q.Handle(s, func(context.Context, Req) (none Res, err error) { return none, q.Refusal(s.o) })
	}
}

func (Query[Req, Res]) proxiedAt(string) bool { return false }

func (None) encode() url.Values              { return nil }
func (None) decode(url.Values) (None, error) { return None{}, nil }

// Scope selects the nodes that a query covers: all of them, unless Local is set.
type Scope struct {
	Local bool // only the receiving node, which then asks no peer
	Load  bool // [Status] includes [ClusterStatus.Load]
}

func (s Scope) encode() url.Values {
	params := url.Values{}
	if s.Local {
		params.Set("local", "1")
	}
	if s.Load {
		params.Set("load", "1")
	}
	return params
}

func (Scope) decode(params url.Values) (s Scope, err error) {
	if s.Local, err = boolParam(params, "local"); err == nil {
		s.Load, err = boolParam(params, "load")
	}
	return s, err
}

// LogRange selects the records from From to To, or to the end of the log if To is 0.
type LogRange struct{ From, To wal.LSN }

func (r LogRange) encode() url.Values {
	return url.Values{"from": {strconv.FormatUint(uint64(r.From), 10)}, "to": {strconv.FormatUint(uint64(r.To), 10)}}
}

func (LogRange) decode(params url.Values) (r LogRange, err error) {
	if r.From, err = lsnParam(params, "from"); err == nil {
		r.To, err = lsnParam(params, "to")
	}
	return r, err
}

func lsnParam(params url.Values, name string) (wal.LSN, error) {
	text := params.Get(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, UsageErrorf("%s=%q is not an LSN", name, text)
	}
	return wal.LSN(n), nil
}

func boolParam(params url.Values, name string) (bool, error) {
	text := params.Get(name)
	if text == "" {
		return false, nil
	}
	v, err := strconv.ParseBool(text)
	if err != nil {
		return false, UsageErrorf("%s=%q is not a boolean", name, text)
	}
	return v, nil
}
