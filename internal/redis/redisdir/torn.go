package redisdir

import (
	"encoding/hex"
	"errors"
	"os"
	"slices"
)

// findGrown sets the facts for a file that is none of its entries in the record, if it begins with
// the content of the first and is no longer than the second.
func (d Dir) findGrown(s *survey, f file) (grown bool, err error) {
	entries := s.record.entriesOf(f.Name)
	if len(entries) != 2 || f.Name == d.DumpName ||
		f.Size <= entries[0].Size || f.Size > entries[1].Size {
		return false, nil
	}
	old := entries[0]
	sum, err := d.hashPrefix(old)
	if err != nil || hex.EncodeToString(sum.Sum(nil)) != old.SHA256 {
		return false, err
	}
	s.grown = true
	s.grownFrom = old
	s.ownTail = isOpenGuard(d.readAt(f.Name, old.Size, len(openGuard)+1))
	return true, nil
}

// isOpenGuard reports whether tail begins an append that was not committed. A power failure may
// leave zeros in a guard, but nothing follows one before it is durable.
func isOpenGuard(tail []byte) bool {
	for i, c := range tail[:min(len(tail), len(openGuard))] {
		if c != openGuard[i] && (c != 0 || len(tail) > len(openGuard)) {
			return false
		}
	}
	return len(tail) > 0
}

func (r record) entriesOf(name string) []file {
	return slices.DeleteFunc(slices.Clone(r.Files), func(f file) bool { return f.Name != name })
}

// settle cuts an unfinished append off, and makes each file with two entries durable, so that the
// record may forget one of them.
func (d Dir) settle(s *survey) error {
	for i, f := range s.files {
		if len(s.record.entriesOf(f.Name)) < 2 {
			continue
		}
		if s.grown && s.ownTail && f.Name == s.grownFrom.Name {
			if err := os.Truncate(d.join(f.Name), s.grownFrom.Size); err != nil {
				return err
			}
			cut, err := d.stat(f.Name)
			if err != nil {
				return err
			}
			cut.SHA256 = s.grownFrom.SHA256
			s.files[i] = cut
		}
		out, err := os.OpenFile(d.join(f.Name), os.O_WRONLY, 0)
		if err != nil {
			continue // nor has an append written it
		}
		if err := errors.Join(out.Sync(), out.Close()); err != nil {
			return err
		}
	}
	return nil
}
