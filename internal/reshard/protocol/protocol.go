// Package protocol declares the messages, marks and admin operations of a reshard.
package protocol

import (
	"context"
	"time"

	"repld/internal/base/slots"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/wal"
)

// Names of the replicated settings.
const (
	SourceSetting      = "reshard-out"
	TargetSetting      = "reshard-in"
	CoordinatorSetting = "reshard"
)

// Phase is the state of a source, a target or the coordinator.
type Phase string

// The phases; see package reshard.
const (
	Attached Phase = "attached"
	Sealed   Phase = "sealed"
	Moved    Phase = "moved"
	Retired  Phase = "retired"
	Ended    Phase = "ended"
	Released Phase = "released"
	Copying  Phase = "copying"
	Cutting  Phase = "cutting"
	Open     Phase = "open"
	Unsure   Phase = "unsure"
	Aborting Phase = "aborting"
	Aborted  Phase = "aborted"
	Done     Phase = "done"
)

// Cluster is one side of a reshard.
type Cluster struct {
	Name        string  `json:"name"`
	ClusterMode bool    `json:"cluster_mode"`
	Credentials string  `json:"credentials,omitempty"` // directory on the new cluster's nodes
	Groups      []Group `json:"groups"`
}

// Group is a group of a [Cluster].
type Group struct {
	Name      string        `json:"name"`
	Slots     []slots.Range `json:"slots"`
	Nodes     []Node        `json:"nodes"`                // its data nodes, the active first
	FeedAfter string        `json:"feed_after,omitempty"` // where feed readers continue
}

// Node is a data node and its client address, as HOST:PORT.
type Node struct {
	Name string `json:"name"`
	Addr string `json:"addr"`
}

// Plan describes a reshard.
type Plan struct {
	From Cluster `json:"from"`
	To   Cluster `json:"to"`
	Rate int64   `json:"rate,omitempty"` // bytes per second and source; 0 is no limit
}

// Origin tells whether a history may have lost records since a mark was written.
type Origin struct {
	History string    `json:"history"`
	Epoch   wal.Epoch `json:"epoch"`
}

// SourceMark is the value of [SourceSetting].
type SourceMark struct {
	ID       string   `json:"id"`
	Phase    Phase    `json:"phase"`
	Attempt  uint64   `json:"attempt,omitempty"`
	Closed   uint64   `json:"closed,omitempty"`
	Origin   Origin   `json:"origin"`
	Doubt    bool     `json:"doubt,omitempty"`
	Reopened bool     `json:"reopened,omitempty"`
	To       Cluster  `json:"to"`
	Ended    []string `json:"ended,omitempty"`
}

// TargetMark is the value of [TargetSetting]. The plan and each [Progress] are settings of their
// own, TargetSetting+"/plan" and TargetSetting+"/from/"+group, so that a page rewrites little.
// kv.PartialCopySetting exists exactly while the phase is Copying or Ended.
type TargetMark struct {
	ID         string   `json:"id"`
	Phase      Phase    `json:"phase"`
	Fenced     bool     `json:"fenced,omitempty"`
	Attempt    uint64   `json:"attempt,omitempty"` // that has opened it
	Closed     uint64   `json:"closed,omitempty"`
	Generation uint64   `json:"generation,omitempty"`
	Clearing   bool     `json:"clearing,omitempty"`
	Restarted  string   `json:"restarted,omitempty"` // the last reason
	Ended      []string `json:"ended,omitempty"`
}

// Progress is what a target has of one source.
type Progress struct {
	Cursor  kv.CopyCursor `json:"cursor,omitzero"` // contains keys, so replies leave it out
	Bytes   int64         `json:"bytes"`
	Checked uint64        `json:"checked,omitempty"` // round
	Sealed  uint64        `json:"sealed,omitempty"`  // attempt
}

// CoordinatorMark is the value of [CoordinatorSetting].
type CoordinatorMark struct {
	ID      string `json:"id"`
	Phase   Phase  `json:"phase"`
	Attempt uint64 `json:"attempt,omitempty"` // closed if the phase is Copying
	Round   uint64 `json:"round,omitempty"`
	Force   bool   `json:"force,omitempty"` // Open was reached from Unsure
	Origin  Origin `json:"origin"`
	Plan    Plan   `json:"plan"`
}

// Kind is the kind of a [Request].
type Kind string

// The kinds. Resume and end go to the role that Request.Target selects.
const (
	KindState    Kind = "state"
	KindDescribe Kind = "describe" // like state, with Cluster; needs no names, and any node answers
	KindAttach   Kind = "attach"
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
	KindRetire   Kind = "retire"
)

// Request is the argument of REPLD.RESHARD. Unknown fields are refused.
type Request struct {
	Kind    Kind     `json:"kind"`
	Cluster string   `json:"cluster,omitempty"` // of the receiver
	Group   string   `json:"group,omitempty"`
	Target  bool     `json:"target,omitempty"` // the receiver is addressed as a target
	ID      string   `json:"id,omitempty"`
	Attempt uint64   `json:"attempt,omitempty"`
	Round   uint64   `json:"round,omitempty"`
	Force   bool     `json:"force,omitempty"` // open
	Origin  Origin   `json:"origin,omitzero"`
	Plan    *Plan    `json:"plan,omitempty"` // begin
	To      *Cluster `json:"to,omitempty"`   // attach, moved, retire
	Pull    *Pull    `json:"pull,omitempty"` // pull, digest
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
	Hurry     bool          `json:"hurry,omitempty"`
}

// Reply answers a [Request]. No request waits for more than 2 s; it gets CodePending instead.
type Reply struct {
	Error   *Error          `json:"error,omitempty"`
	Nodes   []Node          `json:"nodes,omitempty"`
	State   *GroupState     `json:"state,omitempty"` // for all kinds but pull and digest
	Cluster *Cluster        `json:"cluster,omitempty"`
	Page    *Page           `json:"page,omitempty"`
	Digests []kv.SlotDigest `json:"digests,omitempty"`
	Data    []byte          `json:"-"` // the operations of the page
}

// Page describes Reply.Data.
type Page struct {
	Next   kv.CopyCursor `json:"next"`
	Exact  bool          `json:"exact,omitempty"`
	Sealed uint64        `json:"sealed,omitempty"` // the attempt of the snapshot's seal
	Behind uint64        `json:"behind,omitempty"` // records
}

// Error is a failure that the receiver reports.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// Error implements error.
func (e *Error) Error() string { return e.Message }

// The codes of an [Error].
const (
	CodeNotActive = "not-active"
	CodePending   = "pending" // repeat the request
	CodeRestart   = "restart" // of the copy, or for digest of the check
	CodeRefused   = "refused"
	CodeFailed    = "failed" // the outcome is unknown
)

// GroupState describes a group.
type GroupState struct {
	Group     string        `json:"group"`
	Problem   string        `json:"problem,omitempty"`
	Obstacles []string      `json:"obstacles,omitempty"` // preconditions that do not hold
	Origin    Origin        `json:"origin"`
	Position  wal.Position  `json:"position"`
	Keys      map[int]int64 `json:"keys"` // by database
	Shared    wal.Hash      `json:"shared"`
	DiskBytes int64         `json:"disk_bytes"`
	FreeBytes int64         `json:"free_bytes"`
	SizeLimit int64         `json:"size_limit,omitempty"`
	Source    *SourceMark   `json:"source,omitempty"`
	Target    *TargetMark   `json:"target,omitempty"`
	Pairs     []PairState   `json:"pairs,omitempty"`
}

// PairState is a target's view of one source.
type PairState struct {
	Progress
	Source  string       `json:"source"`
	Scanned bool         `json:"scanned"`
	Behind  uint64       `json:"behind"`
	Differ  []slots.Slot `json:"differ,omitempty"` // in the last check
	Problem string       `json:"problem,omitempty"`
}

// Caller sends requests to the groups of one cluster. It is safe for concurrent use.
type Caller interface {
	// Call tries the group's nodes once each until the active answers, and fills in the names of
	// the request. An error of the receiver is an *Error, and comes with the reply.
	Call(ctx context.Context, group string, req Request) (Reply, error)
	// CallAll is like Call, but also delivers the request to all other nodes, without waiting.
	CallAll(ctx context.Context, group string, req Request) (Reply, error)
	Close()
}

// ControlRequest is what an operator asks of the coordinator.
type ControlRequest struct {
	Do string `json:"do"` // plan, start, status, check, cut-over, abort or retire

	From           []string `json:"from,omitempty"` // client addresses of the old cluster
	Credentials    string   `json:"credentials,omitempty"`
	OwnCredentials string   `json:"own_credentials,omitempty"`
	Rate           *int64   `json:"rate,omitempty"`
	Plan           *Plan    `json:"plan,omitempty"` // if set, the clusters are not discovered

	Timeout time.Duration `json:"timeout,omitempty"`
	Force   bool          `json:"force,omitempty"`
}

// Status is the result of [Control].
type Status struct {
	ID              string       `json:"id,omitempty"`
	Phase           Phase        `json:"phase,omitempty"`
	Attempt         uint64       `json:"attempt,omitempty"`
	Plan            Plan         `json:"plan"`
	Sources         []GroupState `json:"sources"`
	Targets         []GroupState `json:"targets"`
	Refusals        []string     `json:"refusals,omitempty"`
	CaughtUp        bool         `json:"caught_up"` // all scans have ended, and a recent page was exact
	ExpectedSeconds float64      `json:"expected_seconds,omitempty"`
	PauseSeconds    float64      `json:"pause_seconds,omitempty"` // of the last attempt
}

// LocalRequest concerns one group, without the coordinator.
type LocalRequest struct {
	Release       bool `json:"release,omitempty"` // otherwise it only reads the state
	AllowDataLoss bool `json:"allow_data_loss,omitempty"`
}

// Control goes to the first group of the new cluster.
var Control = admin.Op[ControlRequest, Status]{
	Path: "/v1/reshard", Field: "reshard", RunsOn: admin.ActiveNode, MinProtocol: 5, Detached: true,
	ReadOnly: func(r ControlRequest) bool { return r.Do == "plan" || r.Do == "status" },
}

// Local goes to any group.
var Local = admin.Op[LocalRequest, GroupState]{
	Path: "/v1/reshard/group", Field: "group", RunsOn: admin.ActiveNode, MinProtocol: 5, Detached: true,
	ReadOnly: func(r LocalRequest) bool { return !r.Release },
}
