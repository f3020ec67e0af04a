package archive

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"
)

func (m *memStore) count(folder string) (n int) {
	for key := range m.objects {
		if strings.Contains(key, "/"+folder+"/") {
			n++
		}
	}
	return n
}

// R26: where renewal is refused, a backup still outlives the objects that it could have reused.
func TestLockedObjectIsCopied(t *testing.T) {
	for _, coldAfter := range []time.Duration{0, 3 * day} {
		s := &ruledStore{lockedFor: 30 * day, coldAfter: coldAfter, coldOnly: "/objects/"}
		withRules(t, s, func(t *testing.T, a *Archive, all []Backup) {
			<-time.After(8 * day)
			b := backUpAgain(t, a, all)
			must(t, readBack(t, a, all[2]))
			if sent := backUpAgain(t, a, all).Sent; sent != 0 {
				t.Errorf("the next backup sent %d bytes", sent)
			}
			<-time.After(24 * day)
			maps.DeleteFunc(s.objects, func(key string, _ []byte) bool { // a lifecycle rule
				return time.Since(s.written[key]) > 31*day
			})
			must(t, readBack(t, a, b))
			mustPut(t, a, frames(t, b.Position, 1, 1))
			_, err := a.Check(t.Context(), true, nil)
			must(t, err)
		})
	}
}

// R26: damage is repaired once, also if neither the object nor its note can be removed.
func TestDamagedObjectIsCopied(t *testing.T) {
	for _, s := range []*ruledStore{{lockedFor: day}, {noDelete: true}} {
		withRules(t, s, func(t *testing.T, a *Archive, all []Backup) {
			object := all[2].Files[0].Object
			for _, id := range []string{object, copyID(object, 1)} {
				s.flip(a, objectName(id))
				if s.noDelete && id != object { // the first repair has also replaced the object
					s.flip(a, objectName(object))
				}
				if _, err := a.Check(t.Context(), true, nil); !errors.Is(err, ErrDamaged) {
					t.Fatal(err)
				}
				backUpAgain(t, a, all)
				must(t, readBack(t, a, all[2]))
				notes, err := a.Notes(t.Context())
				must(t, err)
				damaged, err := a.DamagedObjects(t.Context(), notes)
				sent := backUpAgain(t, a, all).Sent
				if sent != 0 || len(damaged) > 0 || err != nil {
					t.Errorf("sent %d bytes, damaged %v: %v", sent, damaged, err)
				}
			}
		})
	}
}

func TestCopiesExpire(t *testing.T) {
	s := &ruledStore{lockedFor: 10 * day}
	withRules(t, s, func(t *testing.T, a *Archive, all []Backup) {
		expire := func(b Backup, copies int) {
			t.Helper()
			_, err := a.Expire(t.Context(), RetentionPolicy{Keep: 1, Age: 11 * day})
			must(t, errors.Join(err, readBack(t, a, b)))
			forOldReleases := s.objects[a.objectKey(objectName(b.Files[0].Object))]
			if n := s.count(copiesFolder); n != copies || forOldReleases == nil {
				t.Fatalf("%d copies, want %d; the object is %q", n, copies, forOldReleases)
			}
		}
		for week := range 5 {
			<-time.After(8 * day)
			expire(backUpAgain(t, a, all), min(week+1, 2))
		}
		<-time.After(12 * day)
		expire(backupAt(t, a, all[2].Position, "other"), 0)
	})
}

// Release 0.4.0 knows no copies, so its backups rely on the object that it has written.
func TestRewrittenObjectIsRead(t *testing.T) {
	s := &ruledStore{lockedFor: 10 * day, coldAfter: day, coldOnly: "/copies/"}
	withRules(t, s, func(t *testing.T, a *Archive, all []Backup) {
		<-time.After(8 * day)
		b := backUpAgain(t, a, all)
		<-time.After(3 * day)
		must(t, s.Renew(t.Context(), a.objectKey(objectName(b.Files[0].Object))))
		must(t, readBack(t, a, b))
	})
}

// R26: one intact copy suffices, whichever it is, and expiry keeps it.
func TestAnyIntactCopyIsRead(t *testing.T) {
	for intact := range 3 {
		s := &ruledStore{lockedFor: 10 * day}
		withRules(t, s, func(t *testing.T, a *Archive, all []Backup) {
			var b Backup
			for range 2 {
				<-time.After(8 * day)
				b = backUpAgain(t, a, all)
			}
			<-time.After(11 * day)
			object := b.Files[0].Object
			for i, id := range []string{object, copyID(object, 1), copyID(object, 2)} {
				if i != intact {
					s.flip(a, objectName(id))
				}
			}
			_, err := a.Expire(t.Context(), RetentionPolicy{Keep: 1})
			must(t, errors.Join(err, readBack(t, a, b)))
			must(t, a.fetchTo(t.Context(), b, t.TempDir()))
		})
	}
}
