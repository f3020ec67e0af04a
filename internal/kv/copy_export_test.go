//go:build integration

package kv

import "repld/wal"

// SmallCopyPage is like CopyPage, with limits of n operations and rows, and of 500 bytes for each.
func (sn *Snapshot) SmallCopyPage(log *wal.Log, from CopyCursor, f CopyFilter, n int) (CopyPage, error) {
	return sn.copyPage(log, from, f, pageLimits{bytes: 500 * n, ops: n, logBytes: 500 * n, scanRows: n, scanBytes: 500 * n})
}

// SetMaxPointDeletes sets the number of keys above which FlushDB switches keyspaces.
func (q *Evaluator) SetMaxPointDeletes(n int64) { q.maxPointDeletes = n }
