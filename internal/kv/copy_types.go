package kv

import (
	"bytes"
	"errors"

	"repld/internal/base/slots"
	"repld/wal"
)

// PartialCopySetting exists while the state is an incomplete copy of other groups. Standbys look
// for it on reads, so its value is not parsed.
const PartialCopySetting = "reshard-partial"

// HasPartialCopy reports whether [PartialCopySetting] exists.
func HasPartialCopy(state Settings) (bool, error) {
	_, ok, err := state.Setting(PartialCopySetting)
	return ok, err
}

// CopyCursor is how far a copy of another group's keys has come. The zero value is the start.
type CopyCursor struct {
	Log     wal.Position `json:"log"`            // the log is processed up to here
	Skip    int          `json:"skip,omitempty"` // and so many operations of the next frame
	Seen    wal.Position `json:"seen"`           // of the newest snapshot that was read
	Scan    []byte       `json:"scan,omitempty"` // the next row of the initial scan
	Scanned bool         `json:"scanned,omitempty"`
	Key     *KeyCursor   `json:"key,omitempty"`
}

// Equal reports whether a copy continues at the same place from both cursors.
func (c CopyCursor) Equal(o CopyCursor) bool {
	return c.Log == o.Log && c.Skip == o.Skip && c.Seen == o.Seen && bytes.Equal(c.Scan, o.Scan) &&
		c.Scanned == o.Scanned && c.Key.equal(o.Key)
}

// KeyCursor is a position in a key that is being copied whole.
type KeyCursor struct {
	Row     []byte `json:"row"` // its meta row
	ID      ID     `json:"id"`
	ByScan  bool   `json:"by_scan,omitempty"` // the scan has started it, not the log
	InGroup bool   `json:"in_group,omitempty"`
	Group   []byte `json:"group,omitempty"`
	Next    []byte `json:"next,omitempty"` // name of the next row
}

func (k *KeyCursor) equal(o *KeyCursor) bool {
	if k == nil || o == nil {
		return k == o
	}
	return bytes.Equal(k.Row, o.Row) && k.ID == o.ID && k.ByScan == o.ByScan && k.InGroup == o.InGroup &&
		bytes.Equal(k.Group, o.Group) && bytes.Equal(k.Next, o.Next)
}

// CopyFilter selects what is copied or compared.
type CopyFilter struct {
	Slots     *slots.Set
	Databases bool                   // also those other than 0
	Shared    bool                   // libraries, users and the settings that Setting selects
	Setting   func(name string) bool // required if Shared is set
}

// CopyPage is the next part of a copy.
type CopyPage struct {
	Ops       []byte
	Next      CopyCursor
	Exact     bool  // after it, the copy equals the snapshot
	BulkBytes int64 // read for the scan and the whole keys that it has started
}

// SlotDigest summarizes the keys of a slot, independently of the group that stores them.
type SlotDigest struct {
	Slot slots.Slot `json:"slot"`
	Keys int64      `json:"keys"`
	Sum  wal.Hash   `json:"sum"`
}

// ErrCopyRestart means that a copy cannot continue from its cursor.
var ErrCopyRestart = errors.New("the copy must start again")
