package archive

import (
	"cmp"
	"context"
	"slices"

	"repld/wal"
)

// knownFiles is what the archive has of the files of a new backup.
type knownFiles struct {
	objects map[File]string // by [File.identity]
	earlier map[string]int  // a generation from which each of these objects may be copied
}

// identity returns f without its object.
func (f File) identity() File { return File{Name: f.Name, Size: f.Size, Hash: f.Hash} }

// knownFiles returns the files of the newest backup, or, for the first backup of a generation,
// those of the earlier generations. What cannot be read is unknown, and does not prevent a backup.
func (a *Archive) knownFiles(ctx context.Context) knownFiles {
	known := knownFiles{objects: map[File]string{}, earlier: map[string]int{}}
	if own, _ := a.Backups(ctx); len(own) > 0 {
		for _, f := range own[len(own)-1].Files {
			known.objects[f.identity()] = f.Object
		}
		return known
	}
	damage, err := a.notedDamage(ctx)
	for n := 1; n < a.Generation() && err == nil; n++ {
		backups, _ := a.generation(n).Backups(ctx)
		for _, b := range backups {
			for _, f := range b.Files {
				if !damage.objects[f.Object] {
					known.objects[f.identity()] = f.Object
					known.earlier[f.Object] = n
				}
			}
		}
	}
	return known
}

// notedDamage is the damage that is noted in any generation up to this one. An object may be a copy
// of that in another generation, and share its damage.
type notedDamage struct {
	objects map[string]bool // by [File.Object]
	gaps    []wal.LSN
}

func (a *Archive) notedDamage(ctx context.Context) (notedDamage, error) {
	d := notedDamage{objects: map[string]bool{}}
	for n := 1; n <= a.Generation(); n++ {
		notes, err := a.generation(n).Notes(ctx)
		if err != nil {
			return d, err
		}
		for id := range notes.Damaged {
			d.objects[contentOf(id)] = true
		}
		d.gaps = append(d.gaps, notes.Gaps...)
	}
	return d, nil
}

// copyEarlier has the store copy a file's object from an earlier generation, and reports whether
// this generation then has it. It reads the object first, because a restore from a checkpoint has
// not, and the new history must not begin with old damage.
func (u *uploader) copyEarlier(ctx context.Context, f File) bool {
	store, canCopy := u.store.(copier)
	n, found := u.earlier[f.Object]
	if !canCopy || !found || u.copyFailed.Load() {
		return false
	}
	from, err := u.generation(n).statObject(ctx, f)
	if err != nil || from.Cold || u.generation(n).auditObject(ctx, f) != nil {
		return false
	}
	if err := store.Copy(ctx, from.Key, u.objectKey(objectName(f.Object))); err != nil {
		u.copyFailed.Store(true)
		return false
	}
	copied, err := u.reuse(ctx, f.Object, f.Size)
	return copied && err == nil
}

// RestorableFromAncestors reports whether this generation can be restored up to its own first epoch
// and beyond, without a backup of its own. Each object and chunk that this takes must exist, and be
// neither cold nor noted as damaged. The log is read, but the objects are left to the first backup.
func (a *Archive) RestorableFromAncestors(ctx context.Context) (bool, error) {
	err := a.checkAncestors(ctx)
	if IsLasting(err) {
		return false, nil
	}
	return err == nil, err
}

func (a *Archive) checkAncestors(ctx context.Context) error {
	inherited, err := a.inheritedBase(ctx, 0)
	if err != nil || len(inherited.backups) == 0 {
		return cmp.Or(err, ErrNotFound)
	}
	base := inherited.backups[0]
	link, err := a.Link(ctx)
	if err != nil {
		return err
	}
	own, err := a.Chunks(ctx)
	if err != nil {
		return err
	}
	path, err := a.VerifiedReplayPath(ctx, append(inherited.chunks, own...), base.Position, 0, 0)
	if err != nil || len(path) == 0 || path[len(path)-1].End.Epoch <= link.Fork.Epoch {
		return cmp.Or(err, ErrGap)
	}
	damage, err := a.notedDamage(ctx)
	if err != nil {
		return err
	}
	for _, c := range path {
		if c.cold || slices.Contains(damage.gaps, c.End.LSN) || slices.Contains(damage.gaps, c.uncut.LSN) {
			return ErrGap
		}
	}
	if err := a.Frames(ctx, path)(base.Position, func(*wal.Frame) error { return nil }); err != nil {
		return err
	}
	owner := a.generation(base.generation)
	return forEachFile(ctx, base.Files, nil, func(ctx context.Context, f *File) (int64, error) {
		if damage.objects[f.Object] {
			return 0, ErrDamaged
		}
		i, err := owner.statObject(ctx, *f)
		if err == nil && i.Cold { // a retrieval does not last
			err = ErrCold
		}
		return 0, err
	})
}
