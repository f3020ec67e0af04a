package redisdir

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/redis/rdb"
	"repld/wal"
)

// Node describes a node that has recovered its data, and has written nothing since.
type Node struct {
	End    wal.LSN // of its log
	NoKeys bool    // it is known to have none
	// NoFunctions is like NoKeys for function libraries.
	NoFunctions bool
	// RestoreEpoch is the first epoch after the last replctl restore, or 0.
	RestoreEpoch wal.Epoch
	// The configured size limit differs from that of the data, or is stricter.
	SizeLimitChanged, SizeLimitLowered bool

	MinFree int64 // bytes of the disk that a save must leave for writes
	Logger  *slog.Logger
}

// Files are the files of Redis while the node runs. They are not safe for concurrent use.
type Files struct {
	d          Dir
	minFree    int64
	exempt     int64 // bytes of a file that may be written regardless of minFree
	recovered  bool  // the node had data at its start
	last       survey
	err        error        // of the last survey
	appendable *appendable  // nil if the next change of the AOF is a rewrite
	aofAt      wal.Position // of the last [Files.RecordAOF]
	damaged    bool         // the AOF has been so since the start
	unreadable bool         // the last [Files.Check] could not list the files
	wroteAt    atomic.Pointer[time.Time]

	// For tests.
	freeBytes func(dir string) (int64, error)
	afterStep func()
}

// Saved describes the files.
type Saved struct {
	Time time.Time // zero without files
	LSN  wal.LSN   // the newest has all writes up to here; 0 if they are the imported ones
	// AOFAt is the state that the AOF had at the last [Files.RecordAOF].
	AOFAt wal.Position
	// Complete means that each file of a save exists.
	Complete bool
	// AOFDeleted means that someone has deleted the AOF; see [ErrAOFDeleted].
	AOFDeleted bool
	// Outdated means that Redis would find no usable AOF, or a file that a load, a save or an
	// append has superseded. It also holds for an AOF that jobs would not find by its names.
	Outdated bool
}

// Open decides whether a node may serve. The caller holds the lock of the data directory.
func (d Dir) Open(n Node) (*Files, error) {
	owner, err := readInstance(d.Data())
	unowned := owner.dump == "" && n.End > 0
	if err == nil {
		err = d.checkOwner(owner, n)
	}
	if err != nil {
		return nil, err
	}
	s, err := d.survey()
	if err != nil {
		return nil, err
	}
	d.assumed = owner.assumed || (unowned && !s.recorded)
	restored := d.wasRestored(n)
	if restored {
		s.record.lsn = min(s.record.lsn, savedEarlier)
	}
	s.behind = (n.End == 0 || n.End < s.record.lsn) && !d.Replicated
	s.ahead = n.End != s.record.lsn
	s.filled = !n.NoKeys || !n.NoFunctions
	switch source, err := d.judge(s); {
	case err != nil:
		return nil, err
	case source != "":
		return nil, fmt.Errorf("%s is to be loaded: start again", source)
	}
	if unowned && d.assumed && d.DumpName != DefaultDumpName {
		n.Logger.Warn("this instance takes over data whose owner is unknown; if that is another "+
			"one, stop both, and run: mkdir "+shellWord(d.separate().Data()), "data", d.Data())
	}
	f := &Files{d: d, minFree: n.MinFree, freeBytes: freeBytes, afterStep: func() {}}
	s.deleted = false     // nothing was left to erase, so later keys must not be refused for it
	s.inodesDiffer = true // each start advances the serial
	f.recovered = n.End > 0
	d.removeTemps()
	// A full disk must not keep the node down.
	err = errors.Join(d.writeInstance(), f.acceptAtStart(s, n.Logger))
	if err == nil && restored {
		err = d.noteRestore(f.last, n.RestoreEpoch)
	}
	if err != nil {
		n.Logger.Warn("failed to update the record of the files of Redis", "error", err)
	} else {
		f.resumeAOF()
	}
	return f, nil
}

// acceptAtStart also cleans up after a crash or a bad disk.
func (f *Files) acceptAtStart(s survey, log *slog.Logger) error {
	f.last = s
	if s.damaged {
		log.Warn("a file of the AOF is damaged, but the data of the node is whole; the next "+
			"rewrite replaces it", "file", f.d.join(s.changedNames[0]), "copy", f.d.Data()+originalSuffix)
		if err := f.adoptDamaged(&s); err != nil {
			return err
		}
	}
	if err := f.d.removeLeftovers(&s); err != nil {
		return err
	}
	return f.accept(s)
}

// accept records the files of s. One that is absent now is foreign when it returns. If Redis would
// have loaded it, its name stays until a save replaces it, so that a start notices the deletion.
func (f *Files) accept(s survey) error {
	err := f.d.settle(&s)
	f.last = s
	if err != nil {
		return err
	}
	files := s.files
	if s.deleted {
		files = append(slices.Clip(files), s.deletedEntry())
	}
	switch r := &f.last.record; {
	case !slices.EqualFunc(files, r.Files, file.hasContentOf):
		if !f.d.isOnlyRelisted(s) {
			r.lsn = min(r.lsn, savedEarlier)
		}
		r.Files = files
		return f.d.commit(*r)
	case s.inodesDiffer:
		return f.d.writeInodes(s.files, inodes{})
	}
	return nil
}

// LastWrite returns when a save has last written to a file, which includes a copy of the imported
// ones. Any goroutine may call it.
func (f *Files) LastWrite() time.Time { return *cmp.Or(f.wroteAt.Load(), new(time.Time)) }

// Saved describes the files as of the last call of another method.
func (f *Files) Saved() Saved {
	s := f.last
	saved := Saved{
		LSN:        s.record.lsn,
		AOFAt:      f.aofAt,
		Complete:   s.hasDump && s.selected,
		Outdated:   f.isOutdated(),
		AOFDeleted: f.isAOFDeleted(),
	}
	if s.anyFile {
		saved.Time = time.Unix(0, s.files[0].Modified)
	}
	return saved
}

// HasAOF reports whether the AOF has all its files, as the node has written or imported them, as of
// the last call of another method.
func (f *Files) HasAOF() bool {
	changed := slices.ContainsFunc(f.last.changedNames, f.d.isOfAOF)
	return f.last.hasListed() && !changed && !f.damaged && !f.unreadable
}

func (f *Files) isAOFDeleted() bool {
	return f.d.AppendOnly && f.last.deleted && f.d.isOfAOF(f.last.deletedName)
}

func (f *Files) isOutdated() bool {
	s := f.last
	switch {
	case !s.selected:
		return s.other || (f.d.AppendOnly && f.recovered)
	case f.d.AppendOnly && f.damaged:
		return true
	case s.record.lsn == notSaved:
		return s.other && s.record.Source == ""
	case f.d.AppendOnly && !f.d.hasLayoutOfRewrite(s):
		return true
	}
	dump, _ := find(s.record.Files, f.d.DumpName) // a copy of the volume may have other times
	newerAOF := dump.Modified < newest(s.record.Files)
	return (f.d.AppendOnly || newerAOF) && s.other && !f.isOneSave()
}

// isOneSave reports whether the AOF is of the same save as the snapshot, and has had no append
// since.
func (f *Files) isOneSave() bool {
	s := f.last
	dump, hasDump := find(s.files, f.d.DumpName)
	parts := slices.DeleteFunc(slices.Clone(s.files), func(f file) bool {
		return !f.hasData() || !slices.Contains(s.listed, f.Name)
	})
	if !hasDump || len(parts) != 1 {
		return false
	}
	base := parts[0]
	from := max(0, dump.Size-int64(len(rdb.Fingerprint{}.Checksum)))
	end := string(f.d.readAt(dump.Name, from, int(dump.Size-from))) + baseEnd
	return base.SHA256 == dump.SHA256 || (base.Size == dump.Size+int64(len(baseEnd)) &&
		string(f.d.readAt(base.Name, from, len(end))) == end)
}

// SetPreamble sets the opposite of [Dir.NoPreamble] for the following rewrites.
func (f *Files) SetPreamble(on bool) { f.d.NoPreamble = !on }

// SetAppendOnly says whether the following saves write the AOF.
func (f *Files) SetAppendOnly(on bool) error {
	d := f.d
	if d.AppendOnly == on {
		return nil
	}
	d.AppendOnly = on
	if err := d.checkOwnAOF(); err != nil {
		return err
	}
	f.d = d
	return d.writeInstance()
}

// Stamp advances the time of each file by a microsecond, so that it differs from all backups, even
// those that keep times. It is for a stop, because tar fails if a file changes while it is read.
func (f *Files) Stamp() error {
	if f.check(nil) != nil {
		return nil // the next start finds the conflict
	}
	// Without the inodes, a crash from here on causes no refusal.
	if err := os.RemoveAll(f.d.inodesPath()); err != nil {
		return err
	}
	if err := durable.SyncDir(vfs.Default, f.d.Data()); err != nil {
		return err
	}
	var files []file
	for _, old := range f.last.files {
		stamped, err := f.d.stamp(old)
		if err != nil {
			return err
		}
		files = append(files, stamped)
	}
	return f.d.writeInodes(files, inodes{Stamped: true})
}

// stamp leaves a file as it is if it is read-only, or if another instance may have recorded it.
func (d Dir) stamp(f file) (file, error) {
	_, notLink := os.Readlink(d.join(f.Name))
	if notLink == nil || f.inode.Links > 1 || (f.Name != d.DumpName && !d.AppendOnly) {
		return f, nil
	}
	in, err := os.OpenFile(d.join(f.Name), os.O_WRONLY, 0)
	if err != nil {
		return f, nil
	}
	defer in.Close()
	if os.Chtimes(in.Name(), time.Time{}, time.Unix(0, f.Modified).Add(time.Microsecond)) != nil {
		return f, nil
	}
	if err := in.Sync(); err != nil {
		return f, err
	}
	return d.stat(f.Name)
}

// Export is an RDB file that the node has sent to a client.
type Export struct {
	rdb.Fingerprint
	Ended time.Time
}

// exportDelay is how long a client may take to write the end of an export.
const exportDelay = 2 * time.Second

// Check returns an error if someone else has written a file, which a save must then not replace. No
// lock prevents that. A snapshot that is one of exports becomes the node's own.
func (f *Files) Check(exports []Export) error {
	isSame := func(a, b file) bool { return a.Name == b.Name && a.inode == b.inode }
	files, err := f.d.list()
	if f.unreadable = err != nil; f.unreadable {
		return err
	}
	// The files do not show that a request is withdrawn, or that a deletion has left the record.
	pending := f.last.requested || len(f.d.requests()) > 0 || f.isAOFDeleted()
	if (len(exports) > 0 && f.err != nil) || pending || !slices.EqualFunc(files, f.last.files, isSame) {
		f.err = f.check(exports)
	}
	return f.err
}

func (f *Files) check(exports []Export) error {
	d := f.d
	s, err := d.survey()
	if err != nil {
		return err
	}
	f.last = s
	// Backup jobs and relabeling also change inodes, so s.touchedNames only counts at a start.
	foreign := slices.Concat(s.changedNames, s.rewrittenNames)
	switch {
	case s.requested:
		return fmt.Errorf("%s asks for a load: restart the node, or remove that file",
			d.join(s.requests[0]))
	case s.mixed:
		return d.mixedError("Saves are refused: restart the node, and follow its advice")
	case slices.Equal(foreign, []string{d.DumpName}) && d.isExport(s.files[0], exports):
		if s.files[0].SHA256, err = d.hash(d.DumpName); err != nil {
			return err
		}
		if err := d.mark(); err != nil {
			return err
		}
	case len(foreign) > 0:
		return fmt.Errorf("%s is not the file that this node last saved or imported, so saves and "+
			"the next start are refused. Stop any Redis that uses this directory. %s",
			d.join(foreign[0]), d.chooseSide(s))
	}
	return f.accept(s)
}

func (d Dir) isExport(dump file, exports []Export) bool {
	in, err := os.Open(d.join(dump.Name))
	if err != nil {
		return false
	}
	defer in.Close()
	return slices.ContainsFunc(exports, func(e Export) bool {
		found := rdb.Fingerprint{Size: e.Size}
		_, err := in.ReadAt(found.Checksum[:], e.Size-int64(len(found.Checksum)))
		rest := dump.Size - e.Size
		return err == nil && found == e.Fingerprint && (rest == 0 || rest == eofMarkBytes) &&
			dump.Modified <= e.Ended.Add(exportDelay).UnixNano()
	})
}

// eofMarkBytes follow the file in the output of redis-cli --rdb -.
const eofMarkBytes = 40
