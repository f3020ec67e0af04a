package archive

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"repld/wal"
)

// Notes are empty objects whose names record what is known about the other objects; see the package
// documentation. Release 0.3.0 and earlier never list their folder.
const notesFolder = "notes"

var notePattern = regexp.MustCompile(`^notes/(` +
	`damaged-[0-9a-f]{64}(\.\d{8})?|gap-\d{20}|branch-\d{10}-\d{20}|` +
	`protected-[0-9a-f]{12}|(reading|expiring)-[0-9a-f]{12}-[A-Z2-7]+)$`)

func damagedNote(object string) string { return "notes/damaged-" + object }
func protectedNote(id string) string   { return "notes/protected-" + id }
func gapNote(lsn wal.LSN) string       { return fmt.Sprintf("notes/gap-%020d", lsn) }

// leasedNote returns a new name for a note about a backup that counts only for readerLease.
func leasedNote(kind, id string) string { return fmt.Sprintf("notes/%s-%s-%s", kind, id, rand.Text()) }

// Notes is the content of an archive's notes.
type Notes struct {
	Damaged   map[string]bool // ids of the objects and copies that no backup may reuse
	Gaps      []wal.LSN       // the log is missing or damaged somewhere up to each of these
	Branches  []Branch
	branched  time.Time       // when the last of them was noted
	Protected map[string]bool // ids of the backups that an operator keeps
	reading   map[string]bool // ids of the backups that are being read
	expiring  map[string]bool // ids of the backups that an expiry is about to remove
	abandoned []string        // names of the notes of readers and expiries that have died
}

// Branch is a point at which the log of Epoch continues after LSN, although the archive has other
// records after it.
type Branch struct {
	Epoch wal.Epoch
	LSN   wal.LSN
}

// Notes lists the notes.
func (a *Archive) Notes(ctx context.Context) (Notes, error) {
	n := Notes{Damaged: map[string]bool{}, Protected: map[string]bool{}, reading: map[string]bool{}, expiring: map[string]bool{}}
	err := a.list(ctx, notesFolder, func(name string, i ObjectInfo) error {
		n.add(name, i.Modified)
		return nil
	})
	if err != nil {
		return n, fmt.Errorf("list the notes of the archive: %w", err)
	}
	return n, nil
}

func (n *Notes) add(name string, written time.Time) {
	parts := strings.Split(strings.TrimPrefix(name, notesFolder+"/"), "-")
	number := func(i int) uint64 {
		v, _ := strconv.ParseUint(parts[i], 10, 64) // too large a number is above every LSN
		return v
	}
	switch parts[0] {
	case "damaged":
		n.Damaged[parts[1]] = true
	case "gap":
		n.Gaps = append(n.Gaps, wal.LSN(number(1)))
	case "branch":
		n.Branches = append(n.Branches, Branch{wal.Epoch(number(1)), wal.LSN(number(2))})
		if written.After(n.branched) {
			n.branched = written
		}
	case "protected":
		n.Protected[parts[1]] = true
	case "reading", "expiring":
		switch {
		case time.Since(written) >= readerLease:
			n.abandoned = append(n.abandoned, name)
		case parts[0] == "reading":
			n.reading[parts[1]] = true
		default:
			n.expiring[parts[1]] = true
		}
	}
}

// mayExpireNow reports whether an expiry may be removing a backup, without having seen a note that
// was written just now.
func (n *Notes) mayExpireNow(id string) bool { return n.expiring[id] && !n.Protected[id] }

func errExpiring(id string) error {
	return fmt.Errorf("%w: backup %s is being expired; if that expiry was killed, try again in an hour", ErrNotFound, id)
}

// dropLeaseTimeout limits the deletion of one leased note.
const dropLeaseTimeout = 5 * time.Second

// dropLeases deletes leased notes, even if ctx is done. Those that it cannot delete count until
// their lease runs out.
func (a *Archive) dropLeases(ctx context.Context, names ...string) {
	for _, name := range names {
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), dropLeaseTimeout)
		_ = a.store.Delete(limited, a.objectKey(name))
		stalled := limited.Err() != nil
		cancel()
		if stalled {
			return
		}
	}
}

// LastGap returns the highest LSN up to limit at which a gap is noted, or 0.
func (n *Notes) LastGap(limit wal.LSN) (last wal.LSN) {
	for _, lsn := range n.Gaps {
		if lsn <= limit {
			last = max(last, lsn)
		}
	}
	return last
}

// keeps reports whether expiry must keep the backup with the given id.
func (n *Notes) keeps(id string) bool { return n.Protected[id] || n.reading[id] }

// putEmpty writes an object without content, which is never encrypted. Like [Archive.put], it does
// not create the archive.
func (a *Archive) putEmpty(ctx context.Context, name string) error {
	if _, err := a.store.Stat(ctx, a.objectKey(metadataName)); err != nil {
		if err := a.refreshMetadata(ctx); err != nil {
			return err
		}
	}
	return a.ensureEmpty(ctx, name)
}

// NoteGap records that the log is missing or damaged somewhere up to lsn.
func (a *Archive) NoteGap(ctx context.Context, lsn wal.LSN) error {
	return a.putEmpty(ctx, gapNote(lsn))
}

// NoteBranch records a branch. It must precede the branch's first chunk, which a reader of the end
// of the log would otherwise not find.
func (a *Archive) NoteBranch(ctx context.Context, b Branch) error {
	return a.putEmpty(ctx, fmt.Sprintf("notes/branch-%010d-%020d", b.Epoch, b.LSN))
}

// SetProtected sets whether expiry keeps a backup and the log after it. It returns [ErrNotFound] if
// there is no such backup. A failure never ends a protection that was set before.
func (a *Archive) SetProtected(ctx context.Context, id string, protected bool) error {
	name := protectedNote(id)
	if !notePattern.MatchString(name) {
		return errNoBackup(id)
	}
	_, err := a.store.Stat(ctx, a.objectKey(name))
	wasProtected := err == nil
	switch {
	case err != nil && !errors.Is(err, ErrNotFound):
		return err
	case !protected && wasProtected:
		return a.store.Delete(ctx, a.objectKey(name))
	case !protected:
		return a.checkListed(ctx, id)
	}
	// As a reader does, write the note first.
	if err := a.putEmpty(ctx, name); err != nil {
		return err
	}
	notes, err := a.Notes(ctx)
	switch {
	case err != nil:
		return err
	case notes.expiring[id] && wasProtected:
		// The earlier call may have been interrupted before it got here.
		return fmt.Errorf("%w; its earlier protection stays", errExpiring(id))
	case notes.expiring[id]:
		return errors.Join(errExpiring(id), a.store.Delete(ctx, a.objectKey(name)))
	}
	all, err := a.Backups(ctx)
	if i := slices.IndexFunc(all, func(b Backup) bool { return b.ID == id }); i >= 0 {
		if err := a.checkHasLog(ctx, all[i], all[len(all)-1]); err != nil && !wasProtected {
			return errors.Join(err, a.store.Delete(ctx, a.objectKey(name)))
		}
		return nil
	}
	if err != nil {
		return err // it may be among the manifests that were not read
	}
	if err := a.store.Delete(ctx, a.objectKey(name)); err != nil {
		return err
	}
	return errNoBackup(id)
}

// checkListed returns [ErrNotFound] unless a backup has a manifest, intact or not.
func (a *Archive) checkListed(ctx context.Context, id string) error {
	names, _, err := a.listManifests(ctx)
	if err == nil && !slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, "-"+id+".json") }) {
		return errNoBackup(id)
	}
	return err
}

func errNoBackup(id string) error {
	return fmt.Errorf("%w: there is no backup %q; see replctl backup list", ErrNotFound, id)
}
