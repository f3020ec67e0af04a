package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/wal"
)

// reportBytes bounds the findings of one node, so that those of all nodes fit into one answer.
const reportBytes = 64 << 10

// reportableFindings returns the findings that one verification reports and repairs.
func reportableFindings(found []kv.Inconsistency) []kv.Inconsistency {
	size := 0
	for n, i := range found {
		if size += len(i.String()); size > reportBytes {
			return found[:n]
		}
	}
	return found
}

// inconsistencies lists the findings of all nodes, each once.
func inconsistencies(v admin.VerifyResult) (all []string) {
	for _, d := range v.Nodes {
		all = append(all, d.Inconsistent...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// repairKeys repairs what a verification has found on this node, the active, and verifies again.
// Repairs are ordinary records, so they reach every copy.
func (v *Verifier) repairKeys(ctx context.Context, req admin.VerifyRequest, before admin.VerifyResult,
	emit func(admin.Event)) (admin.VerifyResult, error) {
	if len(inconsistencies(before)) == 0 {
		return before, nil
	}
	if len(mismatchedNodes(before)) > 0 {
		// Another copy may still have the rows that this one lacks.
		return before, &admin.Error{Code: admin.CodeRefused,
			Message: "no key was repaired because the copies differ: run replctl verify --repair-from NODE first"}
	}
	found := v.o.Digests.inconsistenciesAt(before.Mark)
	var repaired, failed []string
	for _, i := range found {
		if err := v.repairInconsistency(ctx, before.Mark.Epoch, i); err != nil {
			failed = append(failed, fmt.Sprintf("repair failed: %s: %v", i, err))
		} else {
			repaired = append(repaired, i.String())
		}
	}
	after, err := v.verifyOnce(ctx, req, false, emit)
	left := inconsistencies(after)
	after.RepairedKeys = slices.DeleteFunc(repaired, func(finding string) bool { return slices.Contains(left, finding) })
	after.Notes = append(after.Notes, failed...)
	return after, err
}

// repairInconsistency writes one record. In another epoch the id of orphaned rows could belong to a
// key.
func (v *Verifier) repairInconsistency(ctx context.Context, epoch wal.Epoch, i kv.Inconsistency) error {
	done := make(chan error, 1)
	v.o.Group.Submit(ctx, func(seq backend.Sequence) error {
		if seq.Epoch() != epoch {
			return errors.New("the active has changed since the verification")
		}
		return seq.Record(v.o.Now(), func(t *kv.Txn) error {
			if i.ByteCount {
				return t.RestartByteCount()
			}
			if i.Orphan != 0 {
				return t.MarkGarbage(i.Orphan)
			}
			t.SelectDB(i.Database)
			return collection.Repair(t, i.Key)
		})
	}, func(_ wal.LSN, err error) { done <- err })
	return <-done
}

// inconsistenciesAt returns what the digest at a mark has found, while its state is kept.
func (d *Digests) inconsistenciesAt(mark wal.Position) []kv.Inconsistency {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, k := range d.mu.kept {
		if k.sn.Position() == mark {
			return reportableFindings(k.sn.Inconsistencies())
		}
	}
	return nil
}
