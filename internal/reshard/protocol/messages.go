package protocol

import (
	"context"
	"errors"
	"fmt"

	"repld/internal/base/slots"
	"repld/internal/kv"
)

// Kind is the kind of a [Request].
type Kind string

// The kinds. Resume and end go to the role that Request.Target selects.
const (
	KindState    Kind = "state"
	KindDescribe Kind = "describe" // like state, with Cluster; needs no names, and any node answers
	KindAttach   Kind = "attach"
	KindAttached Kind = "attached" // the source has accepted attach; all its nodes store that
	KindPull     Kind = "pull"
	KindDigest   Kind = "digest"
	KindSeal     Kind = "seal"
	KindMoved    Kind = "moved"
	KindBegin    Kind = "begin"
	KindCheck    Kind = "check"
	KindAwait    Kind = "await"
	KindOpen     Kind = "open"
	KindFence    Kind = "fence"
	KindResume   Kind = "resume"
	KindEnd      Kind = "end"
	KindRelay    Kind = "relay"
	KindRetire   Kind = "retire"
)

// Request is the argument of REPLD.RESHARD. Unknown fields are refused.
type Request struct {
	Kind    Kind     `json:"kind"`
	Cluster string   `json:"cluster,omitempty"` // of the receiver
	Group   string   `json:"group,omitempty"`
	Target  bool     `json:"target,omitempty"` // the receiver is addressed as a target
	ID      string   `json:"id,omitempty"`
	Attempt Attempt  `json:"attempt,omitempty"`
	Round   Round    `json:"round,omitempty"`
	Force   bool     `json:"force,omitempty"` // open
	Origin  Origin   `json:"origin,omitzero"`
	Plan    *Plan    `json:"plan,omitempty"` // begin
	To      *Cluster `json:"to,omitempty"`   // attach, attached, moved, retire
	Pull    *Pull    `json:"pull,omitempty"` // pull, digest
	Relay   *Relay   `json:"relay,omitempty"`
}

// Relay passes messages that were published in the new cluster to the subscribers of a source.
type Relay struct {
	Stream   string    `json:"stream"` // changes whenever messages may have been lost
	Batch    uint64    `json:"batch"`  // counts from 0 in each stream
	Users    []string  `json:"users"`  // a digest of each user of the new cluster, sorted
	Messages []Message `json:"messages,omitempty"`
}

// Message is a published message.
type Message struct {
	Channel []byte `json:"channel"`
	Payload []byte `json:"payload"`
}

// Pull asks for a page, or for the digests at the position Cursor.Seen.
type Pull struct {
	For       string        `json:"for"` // the target
	Slots     []slots.Range `json:"slots"`
	Databases bool          `json:"databases,omitempty"`
	Shared    bool          `json:"shared,omitempty"`
	Cursor    kv.CopyCursor `json:"cursor"`
	Rate      int64         `json:"rate,omitempty"`
	Check     bool          `json:"check,omitempty"`
	// This target's share of Rate, for the digests.
	CheckRate int64 `json:"check_rate,omitempty"`
	Hurry     bool  `json:"hurry,omitempty"`
}

// Reply answers a [Request]. No request waits for more than 2 s; it gets CodePending instead.
type Reply struct {
	Error   *Error          `json:"error,omitempty"`
	Nodes   []Node          `json:"nodes,omitempty"`
	State   *GroupState     `json:"state,omitempty"` // for all kinds but pull, digest and relay
	Cluster *Cluster        `json:"cluster,omitempty"`
	Page    *Page           `json:"page,omitempty"`
	Digests []kv.SlotDigest `json:"digests,omitempty"`
	Data    []byte          `json:"-"` // the operations of the page
}

// Page describes Reply.Data.
type Page struct {
	Next   kv.CopyCursor `json:"next"`
	Exact  bool          `json:"exact,omitempty"`
	Sealed Attempt       `json:"sealed,omitempty"` // the attempt of the snapshot's seal
	Behind uint64        `json:"behind,omitempty"` // records
}

// Error is a failure that the receiver reports.
type Error struct {
	Code    Code   `json:"code"`
	Message string `json:"message"`
}

// Error implements error.
func (e *Error) Error() string { return e.Message }

// Errorf returns an [*Error].
func Errorf(code Code, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// CodeOf returns the code of the [*Error] that err matches, or "" if there is none.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}

// Code is the kind of an [Error].
type Code string

// The codes.
const (
	CodeNotActive Code = "not-active"
	CodePending   Code = "pending" // repeat the request
	CodeRestart   Code = "restart" // of the copy, or for digest of the check
	CodeRefused   Code = "refused"
	CodeFailed    Code = "failed" // the outcome is unknown
)

// Caller sends requests to the groups of one cluster. It is safe for concurrent use.
type Caller interface {
	// Call tries the group's nodes once each until the active answers, and fills in the names of
	// the request. An error of the receiver is an *Error, and comes with the reply.
	Call(ctx context.Context, group string, req Request) (Reply, error)
	// CallAll is like Call, but also delivers the request to all other nodes, without waiting.
	CallAll(ctx context.Context, group string, req Request) (Reply, error)
	Close()
}
