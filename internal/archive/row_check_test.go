package archive

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func (h *testHistory) backUpUnchecked() Backup {
	src := source(h.t, 0, "unchecked")
	src.Position, src.Digest, src.Unchecked = h.end(), 0, true
	b, err := h.CreateBackup(h.t.Context(), src, nil)
	must(h.t, err)
	return b
}

// R23: a backup takes the place of an older one only after its rows have passed their check.
func TestUncheckedBackupCountsAfterItsCheck(t *testing.T) {
	withHistory(t, func(t *testing.T, h *testHistory) {
		h.write(2)
		b := h.backUpUnchecked()
		if out := h.expire(false); out.Kept != 2 || !slices.Equal(out.Unproven, []string{b.ID}) {
			t.Fatalf("before the check: %+v", out)
		}
		h.mustRestore(6)
		must(t, h.RecordRowCheck(t.Context(), b, RowCheck{Digest: 9}))
		h.expire(false)
		if all, err := h.Backups(t.Context()); err != nil || len(all) != 1 || all[0].Digest != 9 {
			t.Fatalf("after the check: %+v, %v", all, err)
		}
		h.write(1)
		h.backUp()
		h.expire(false)
		if _, left := h.mem.objects[h.objectKey(checkName(b.manifestName()))]; left {
			t.Error("the result has outlived its backup")
		}
	})
}

func TestUncheckedBackupReplacesNeitherLogNorParent(t *testing.T) {
	withHistory(t, func(t *testing.T, h *testHistory) {
		child := h.fork(6)
		child.backUpUnchecked()
		if out := child.expire(false); out.Chunks != 0 {
			t.Errorf("expired: %+v", out)
		}
		if _, err := h.PlanDeletion(t.Context()); !errors.Is(err, ErrNeeded) || !strings.Contains(err.Error(), "--digest") {
			t.Errorf("deletion of the parent: %v", err)
		}
		child.backUp()
		_, err := h.PlanDeletion(t.Context())
		must(t, err)
	})
}

func TestRejectedBackupIsReadOnlyByItsID(t *testing.T) {
	withHistory(t, func(t *testing.T, h *testHistory) {
		h.write(2)
		b := h.backUpUnchecked()
		must(t, h.RecordRowCheck(t.Context(), b, RowCheck{Problem: "bad row"}))
		h.expire(false)
		for _, id := range []string{"", b.ID} {
			must(t, h.TryBackups(t.Context(), BaseOptions{ID: id, Warn: func(error) {}}, func(base Base) error {
				if (base.ID == b.ID) != (id != "") {
					t.Errorf("asked for %q, got %s", id, base.Describe())
				}
				return nil
			}))
		}
		if _, err := h.Check(t.Context(), false, nil); !errors.Is(err, ErrDamaged) {
			t.Errorf("check: %v", err)
		}
		h.write(1)
		h.backUp()
		h.mustRestore(9)
	})
}

func TestUncheckedBackupAfterGapPostponesExpiry(t *testing.T) {
	withHistory(t, func(t *testing.T, h *testHistory) {
		h.next(2)
		h.backUpUnchecked()
		h.write(2)
		if out := h.expire(false); out.Kept != 3 || out.Chunks != 0 {
			t.Errorf("expired: %+v", out)
		}
	})
}
