package redisdir

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/wal"
)

// Plan says which files a save replaces.
type Plan struct {
	Snapshot bool
	AOF      bool // it needs [Dir.AppendOnly]
	// Continued lets [Files.Append] follow. The export must be exactly the state at its LSN.
	Continued bool
	// Recreate lets AOF replace one that was deleted.
	Recreate bool
}

// ErrAOFDeleted means that the AOF was deleted while the node ran. Redis would start empty then, so
// that may be meant to erase the keys. As in Redis, only a request writes it again.
var ErrAOFDeleted = errors.New("the AOF was deleted, but the node still has all keys: to keep " +
	"them, send BGREWRITEAOF; otherwise the next start is refused, and names the command that " +
	"erases them")

// Save replaces files by the RDB file that export writes. export returns an LSN of this node up to
// which the file has all writes, as the AOF must if it stays. The files are durable on return.
func (f *Files) Save(p Plan, export func(io.Writer) (wal.LSN, error)) error {
	rewrites := p.AOF && f.d.AppendOnly
	check := func() error {
		err := f.checkBeforeWrite(rewrites)
		if err == nil && rewrites && !p.Recreate && f.isAOFDeleted() {
			return ErrAOFDeleted
		}
		return err
	}
	if err := check(); err != nil {
		return err
	}
	defer f.d.removeTemps()
	var aof aofPlan
	var targets []target
	if rewrites {
		aof = f.d.planAOF(f.last)
		targets = append(targets, target{name: aof.base})
		if p.Continued && aof.incr == "" {
			targets[0].suffix = baseEnd
		}
	}
	// The snapshot must not remain a link to its kept original.
	if p.Snapshot || (f.last.record.lsn == notSaved && f.last.other) {
		targets = append(targets, target{name: f.d.DumpName})
	}
	layout, err := f.writeLayout(aof)
	if err != nil {
		return err
	}
	var lsn wal.LSN
	files, err := f.writeTemps(targets, func(w io.Writer) (err error) {
		lsn, err = export(w)
		return err
	})
	if err != nil {
		return err
	}
	if err := check(); err != nil { // the export may have taken long
		return err
	}
	if !rewrites {
		return f.publish(files, nil, lsn)
	}
	f.appendable = nil
	f.aofAt = wal.Position{}
	// The manifest follows the parts that it names, and the snapshot comes last.
	written := slices.Insert(files, 1, layout...)
	if err := f.publish(written, aof.obsolete, lsn); err != nil {
		return err
	}
	f.damaged = false
	if p.Continued {
		f.continueParts(written[:max(1, len(layout))], written[0].Size) // up to the manifest
	}
	return nil
}

// checkBeforeWrite fails if someone else has written a file, or may write to the AOF.
func (f *Files) checkBeforeWrite(toAOF bool) error {
	if f.err = f.check(nil); f.err != nil || !toAOF {
		return f.err
	}
	return f.d.checkNoWriter(f.last)
}

// writeLayout writes the temporary files of the empty part and the manifest, if p has them. They
// precede the export, so that the AOF is not newer than the snapshot.
func (f *Files) writeLayout(p aofPlan) ([]file, error) {
	if p.incr == "" {
		return nil, nil
	}
	targets := []target{{name: p.incr}, {name: f.d.manifest(), suffix: p.manifest}}
	return f.writeTemps(targets, func(io.Writer) error { return nil })
}

// publish renames the temporary files of written, in their order.
func (f *Files) publish(written []file, obsolete []string, lsn wal.LSN) error {
	d, before := f.d, f.last
	both := record{Files: slices.Concat(before.files, written), lsn: max(lsn, savedEarlier)}
	if f.isAOFDeleted() && !slices.ContainsFunc(written, func(w file) bool { return d.isOfAOF(w.Name) }) {
		both.Files = append(both.Files, before.deletedEntry())
	}
	if before.other && !d.AppendOnly && before.record.Source == d.DumpName {
		both.Source = d.DumpName // the AOF has still not been loaded
	}
	steps := []func() error{
		d.mark,
		func() error { return f.keepOriginals(before) },
		func() error { return both.write(d.Data()) },
	}
	for _, w := range written {
		steps = append(steps, func() error { return d.renameTemp(w.Name) })
	}
	for _, name := range obsolete {
		steps = append(steps, func() error { return d.remove(name) })
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
		f.afterStep()
	}
	return f.recordSave(both, slices.Concat(written, before.files))
}

// recordSave reduces r to the present files. It leaves out any that is not one of own. If the file
// that Redis would load has been deleted, its name stays; see [Files.accept].
func (f *Files) recordSave(r record, own []file) error {
	present, err := f.d.list()
	if err != nil {
		return err
	}
	now := survey{files: present, record: r}
	f.d.selectFile(&now)
	r.Files = nil
	for _, p := range present {
		if o, _ := find(own, p.Name); isUnmodified(o, p) {
			p.SHA256 = o.SHA256
			r.Files = append(r.Files, p)
		}
	}
	if now.deletedName = f.d.findDeleted(now); now.deletedName != "" {
		r.Files = append(r.Files, now.deletedEntry())
	}
	if err := f.d.commit(r); err != nil {
		return err
	}
	f.err = f.check(nil)
	return f.err
}

func (d Dir) remove(name string) error {
	if err := os.Remove(d.join(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(vfs.Default, filepath.Dir(d.join(name)))
}

// keepOriginals preserves the imported files before the first save replaces them.
func (f *Files) keepOriginals(s survey) error {
	if s.record.lsn != notSaved {
		return nil
	}
	return f.keep(s.files)
}

// keep links or copies files into a directory that is named after the time of the newest.
func (f *Files) keep(files []file) error {
	written := time.Unix(0, newest(files)).UTC().Format(timeInName)
	for _, original := range files {
		kept := filepath.Join(filepath.Base(f.d.Data())+originalSuffix, written, original.Name)
		dir := filepath.Dir(f.d.join(kept))
		if err := durable.MakeDir(vfs.Default, dir); err != nil {
			return err
		}
		if err := f.linkOrCopy(original.Name, kept); err != nil {
			return err
		}
		if err := durable.SyncDir(vfs.Default, dir); err != nil {
			return err
		}
	}
	return nil
}

func (f *Files) linkOrCopy(from, to string) error {
	path, err := filepath.EvalSymlinks(f.d.join(from))
	if err != nil {
		return err
	}
	if err := os.Link(path, f.d.join(to)); err == nil || errors.Is(err, fs.ErrExist) {
		return nil
	}
	return f.copyTo(path, to)
}

// copyTo replaces the file to by a durable copy of path.
func (f *Files) copyTo(path, to string) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	_, err = f.writeTemps([]target{{name: to}}, func(w io.Writer) error {
		_, err := io.Copy(w, in)
		return err
	})
	if err != nil {
		return errors.Join(err, f.d.remove(tempName(to)))
	}
	return f.d.renameTemp(to)
}
