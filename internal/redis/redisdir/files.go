package redisdir

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"repld/internal/redis/rdb"
	"repld/wal"
)

// Node describes a node that has recovered its data, and has written nothing since.
type Node struct {
	End wal.LSN // of its log
	// The configured size limit differs from that of the data, or is below the size of the data.
	SizeLimitChanged, SizeLimitExceeded bool

	MinFree int64 // bytes of the disk that a save must leave for writes
	Logger  *slog.Logger
}

// Files are the files of Redis while the node runs. They are not safe for concurrent use.
type Files struct {
	d       Dir
	minFree int64
	last    survey
	err     error // of the last survey

	// For tests.
	freeBytes func(dir string) (int64, error)
	afterStep func()
}

// Saved describes the files.
type Saved struct {
	Time time.Time // zero without files
	LSN  wal.LSN   // they have all writes up to here; 0 if they are the imported ones
	// Complete means that each file of a save exists.
	Complete bool
	// Outdated means that Redis would find no AOF, or a file that a load has superseded.
	Outdated bool
}

// Open decides whether a node may serve. The caller holds the lock of the data directory.
func (d Dir) Open(n Node) (*Files, error) {
	owner, err := readInstance(d.Data())
	unowned := owner.dump == "" && n.End > 0
	switch {
	case err != nil:
		return nil, err
	case d.IsFurtherInstance():
	case owner.dump != "" && owner.dump != d.DumpName:
		return nil, fmt.Errorf("another instance has just taken %s: start again", d.Data())
	case unowned && n.SizeLimitChanged && (d.DumpName != DefaultDumpName || n.SizeLimitExceeded):
		return nil, d.unknownOwner("it has another maxmemory")
	}
	s, err := d.survey()
	if err != nil {
		return nil, err
	}
	if owner.address == anyAddress || (unowned && !s.recorded) {
		d.Address = anyAddress
	}
	s.behind = (n.End == 0 || n.End < s.record.lsn) && !d.Replicated
	s.ahead = n.End != s.record.lsn
	switch source, err := d.judge(s); {
	case err != nil:
		return nil, err
	case source != "":
		return nil, fmt.Errorf("%s is to be loaded: start again", source)
	}
	f := &Files{d: d, minFree: n.MinFree, freeBytes: freeBytes, afterStep: func() {}}
	if s.selected && s.ahead && s.inodesDiffer && s.record.lsn != notSaved && !d.Replicated {
		n.Logger.Info("the data of the node is used, not its last save. " + d.loadAdvice(s))
	}
	d.removeTemps()
	// A full disk must not keep the node down.
	if err := errors.Join(d.writeInstance(), f.accept(s)); err != nil {
		n.Logger.Warn("failed to update the record of the files of Redis", "error", err)
	}
	return f, nil
}

// accept records exactly the files of s. One that is absent now is foreign when it returns.
func (f *Files) accept(s survey) error {
	f.last = s
	switch r := &f.last.record; {
	case !slices.EqualFunc(s.files, r.Files, file.hasContentOf):
		r.Files = s.files
		r.lsn = min(r.lsn, savedEarlier)
		return f.d.commit(*r)
	case s.recorded && s.inodesDiffer:
		return f.d.writeInodes(s.files)
	}
	return nil
}

// Saved describes the files as of the last call of another method.
func (f *Files) Saved() Saved {
	s := f.last
	_, hasDump := find(s.files, f.d.DumpName)
	saved := Saved{
		LSN:      s.record.lsn,
		Complete: hasDump && s.selected,
		Outdated: s.other && (!s.selected || (s.record.lsn == notSaved && s.record.Source == "")),
	}
	if s.anyFile {
		saved.Time = time.Unix(0, s.files[0].Modified)
	}
	return saved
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
	if err != nil {
		return err
	}
	requested := f.last.requested || len(f.d.requests()) > 0
	if (len(exports) > 0 && f.err != nil) || requested || !slices.EqualFunc(files, f.last.files, isSame) {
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
	found := rdb.Fingerprint{Size: dump.Size}
	_, err = in.ReadAt(found.Checksum[:], dump.Size-int64(len(found.Checksum)))
	return err == nil && slices.ContainsFunc(exports, func(e Export) bool {
		return e.Fingerprint == found && dump.Modified <= e.Ended.Add(exportDelay).UnixNano()
	})
}
