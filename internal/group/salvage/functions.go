package salvage

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/operate/admin"
	"repld/wal"
)

// libraryChange is the last change of a function library in the suffix.
type libraryChange struct {
	keychange.Library
	lsn     wal.LSN
	touched bool // modified in the new history
	applied bool // by this salvage or before
}

// salvageLibraries loads the function libraries of the suffix again, unless only some keys are
// asked for.
func (s *job) salvageLibraries(ctx context.Context) error {
	if len(s.libraries) == 0 || s.req.Keys != "*" {
		return nil
	}
	seen := s.newConflictScanner(nil)
	seen.libraries = s.libraries
	for _, name := range slices.Sorted(maps.Keys(s.libraries)) {
		if err := s.salvageLibrary(ctx, seen, s.libraries[name]); err != nil {
			return fmt.Errorf("function library %q: %w", name, err)
		}
	}
	return nil
}

// salvageLibrary reads the library before and after it searches the new history, because libraries
// cannot be watched.
func (s *job) salvageLibrary(ctx context.Context, seen *conflictScanner, l *libraryChange) error {
	var before []byte
	at, err := s.runTxn(ctx, func(t *kv.Txn) error {
		source, _, err := t.Library(l.Name)
		before = bytes.Clone(source)
		return err
	})
	if err == nil {
		err = seen.scanTo(ctx, at)
	}
	if err != nil {
		return err
	}
	item := admin.SalvageItem{Key: l.Name, Op: "function", Bytes: len(l.Source), LSN: l.lsn}
	if _, err := s.runTxn(ctx, func(t *kv.Txn) (err error) {
		item.Verdict, item.Reason, err = l.decideVerdict(t, before)
		if err != nil || item.Verdict != admin.SalvageApply || !s.req.Apply {
			return err
		}
		t.MarkSalvage()
		return t.SetLibrary(l.Name, l.Source, l.Functions)
	}); err != nil {
		return err
	}
	l.applied = item.Verdict != admin.SalvageConflict
	s.addResultItem(item)
	return nil
}

func (l *libraryChange) decideVerdict(t *kv.Txn, before []byte) (verdict, reason string, err error) {
	switch source, _, err := t.Library(l.Name); {
	case err != nil:
		return "", "", err
	case bytes.Equal(source, l.Source):
		return admin.SalvageSame, "", nil
	case l.touched || !bytes.Equal(source, before):
		return admin.SalvageConflict, reasonTouched, nil
	case l.Source == nil: // it may be the mistake, and --except cannot name it
		return admin.SalvageConflict, "was deleted; repeat that with FUNCTION DELETE", nil
	}
	for _, function := range l.Functions {
		if library, _, ok, err := t.Function(function); err != nil || ok && string(library) != l.Name {
			return admin.SalvageConflict, fmt.Sprintf("library %q has the function %q", library, function), err
		}
	}
	return admin.SalvageApply, "", nil
}
