package kv

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"repld/internal/kv/layout"
	"repld/wal"
)

// Shared rows are those that all groups of a cluster should have in common: libraries with their
// index, replicated users, and the settings that a predicate selects.

const sectionSetting = 'o'

// sharedSections are the sections of layout.RowScript that hold shared rows, in order.
var sharedSections = []byte{layout.SectionFunction, layout.SectionLibrary, sectionSetting, layout.SectionUser}

// scriptSection returns the section of a row of layout.RowScript, or 0 for any other.
func scriptSection(row []byte) byte {
	if len(row) < 2 || layout.RowClass(row[0]) != layout.RowScript {
		return 0
	}
	return row[1]
}

func isSharedRow(row []byte, setting func(name string) bool) bool {
	section := scriptSection(row)
	return slices.Contains(sharedSections, section) && (section != sectionSetting || setting(string(row[2:])))
}

// SharedDigest returns a checksum of the libraries, the replicated users and the selected settings
// in the applied state. It is 0 if there are none.
func (s *Store) SharedDigest(setting func(name string) bool) (sum wal.Hash, err error) {
	sn, err := s.Snapshot()
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, sn.Close()) }()
	d := newDigester(context.Background(), 0, nil)
	for _, section := range sharedSections {
		err := fixedRows{snapshotOf(sn.sn)}.walkRange(scriptSectionRange(section), func(row, value []byte) error {
			// Groups with the same users can have come to them by different changes.
			if !isSharedRow(row, setting) || string(row) == string(layout.UserRow(layout.OverridesUser)) {
				return nil
			}
			return d.add(row, value)
		})
		if err != nil {
			return 0, fmt.Errorf("digest of shared rows: %w", err)
		}
	}
	if d.rows == 0 {
		return 0, nil
	}
	return d.sum(sn.pos).Hash, nil
}
