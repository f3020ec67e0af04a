package wal

import (
	"fmt"
	"strconv"
	"strings"
)

// LSN is a log sequence number. The records of a group are numbered consecutively from 1. Zero
// means "before the first record".
type LSN uint64

// Epoch identifies one grant of the token (the leader lock), like a Raft term. Epochs start at 1
// and only increase. Zero means "no epoch yet".
type Epoch uint64

// Hash is a frame's chained xxhash64: equal (LSN, Hash) on two nodes means equal history up to that
// LSN. It is written as 16 hex digits in JSON, because JSON numbers lose bits beyond 2^53.
type Hash uint64

// String returns the hash as 16 hex digits.
func (h Hash) String() string { return fmt.Sprintf("%016x", uint64(h)) }

// MarshalText implements encoding.TextMarshaler.
func (h Hash) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hash) UnmarshalText(b []byte) error {
	v, err := strconv.ParseUint(string(b), 16, 64)
	if err != nil {
		return fmt.Errorf("chain hash %q: %w", b, err)
	}
	*h = Hash(v)
	return nil
}

// Position is the end of a frame: its epoch, the LSN of its last record, and its chain hash. The
// zero Position is the beginning of every log.
type Position struct {
	Epoch Epoch `json:"epoch"`
	LSN   LSN   `json:"lsn"`
	Hash  Hash  `json:"hash"`
}

// String returns the position as epoch/lsn/hash.
func (p Position) String() string { return fmt.Sprintf("%d/%d/%s", p.Epoch, p.LSN, p.Hash) }

// Ahead reports whether p's log is more advanced than q's: a later epoch wins, then a higher LSN.
// It is the order in which promotion chooses the log to adopt (R5).
func (p Position) Ahead(q Position) bool {
	if p.Epoch != q.Epoch {
		return p.Epoch > q.Epoch
	}
	return p.LSN > q.LSN
}

// Kind is the type of a record. A frame may hold records of several kinds.
type Kind uint8

const (
	// KindEffects changes state: the payload is an effects encoding of internal/kv.
	KindEffects Kind = 1
	// KindEpochStart opens an epoch: the payload is an EpochStart in JSON.
	KindEpochStart Kind = 2
	// KindMark asks every node for a digest of its state at the end of the frame that holds it: the
	// payload is an opaque identifier.
	KindMark Kind = 3
	// KindEffects2 is like KindEffects, but has row types that versions before 0.2 do not support.
	KindEffects2 Kind = 4
)

// String returns the kind's name as used in logs and dumps.
func (k Kind) String() string {
	switch k {
	case KindEffects:
		return "effects"
	case KindEpochStart:
		return "epoch-start"
	case KindMark:
		return "mark"
	case KindEffects2:
		return "effects-2"
	}
	return "kind-" + strconv.Itoa(int(k))
}

// Effects reports whether records of the kind change state.
func (k Kind) Effects() bool { return k == KindEffects || k == KindEffects2 }

// Record is one numbered record of a frame. Payload aliases the frame's memory.
type Record struct {
	LSN     LSN
	Kind    Kind
	Payload []byte
}

// SyncSet is the set of synchronous standbys, written (V, k). A commit needs acks from K of the
// Members in addition to the active. Version increases with every change over the cluster's
// lifetime, and recorded sets are ordered by (Epoch, Version).
type SyncSet struct {
	Version uint64   `json:"version"`
	Members []string `json:"members"`
	K       int      `json:"k"`
}

// String returns the set as "1 of [b c]".
func (s SyncSet) String() string {
	return fmt.Sprintf("%d of [%s]", s.K, strings.Join(s.Members, " "))
}

// Has reports whether node is a member.
func (s SyncSet) Has(node string) bool {
	for _, m := range s.Members {
		if m == node {
			return true
		}
	}
	return false
}

// EpochStart is the payload of the record that opens an epoch.
type EpochStart struct {
	Epoch    Epoch    `json:"epoch"`
	Holder   string   `json:"holder"`
	Sync     SyncSet  `json:"sync"`
	Reason   string   `json:"reason"`
	Previous Position `json:"previous"` // end of the log that the epoch continues
	// First LSN of an approved data loss; 0 if none known.
	LostFrom LSN `json:"lost_from,omitempty"`
	LostTo   LSN `json:"lost_to,omitempty"` // last LSN known to be lost
	// CutAt is the LSN at which an operator ended the history in a point-in-time promotion, and Cut
	// is the target as the operator specified it. The records between Previous, which is a frame
	// boundary, and CutAt are rewritten right after this record; Carried is their number.
	CutAt   LSN    `json:"cut_at,omitempty"`
	Cut     string `json:"cut,omitempty"`
	Carried uint64 `json:"carried,omitempty"`
}
