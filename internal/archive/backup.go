package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

// Backup is the manifest of one backup: the state of a group at a position.
type Backup struct {
	Format   int          `json:"format"` // 1
	ID       string       `json:"id"`
	Cluster  string       `json:"cluster"`
	Group    string       `json:"group"`
	History  string       `json:"history,omitempty"` // history id, or "" if unknown
	Node     string       `json:"node"`              // node that took the backup
	Position wal.Position `json:"position"`
	Digest   wal.Hash     `json:"digest"` // digest of the state's rows; see kv.Digest
	Keys     int64        `json:"keys"`
	// Written is when the frame that ends at Position was written, by the active's clock. It is
	// zero if unknown.
	Written time.Time `json:"written,omitzero"`
	Created time.Time `json:"created"` // by the clock of Node
	Note    string    `json:"note,omitempty"`
	Files   []File    `json:"files"`
	Sent    int64     `json:"sent"` // bytes that were not in the store before
	// Unchecked means that the rows have not been decoded, so that Digest is zero; see [RowCheck].
	Unchecked bool   `json:"unchecked,omitempty"`
	Problem   string `json:"problem,omitempty"` // see [RowCheck]

	generation int // that stores it, if it is inherited
}

// File is one file of a state, and the object that holds it.
type File struct {
	Name   string   `json:"name"`
	Size   int64    `json:"size"`
	Hash   wal.Hash `json:"hash"`   // xxhash64, as in the snapshot's manifest; 0 if unknown
	Object string   `json:"object"` // 64 hex digits
}

// RecoveryTime returns the time of the backup's newest record, or its creation time if that is
// unknown.
func (b Backup) RecoveryTime() time.Time {
	if b.Written.IsZero() {
		return b.Created
	}
	return b.Written
}

// TotalSize returns the total size of the files.
func (b Backup) TotalSize() (n int64) {
	for _, f := range b.Files {
		n += f.Size
	}
	return n
}

// BackupSource is an immutable state on disk to be backed up.
type BackupSource struct {
	FS       vfs.FS
	Dir      string
	History  string // see Backup
	Node     string
	Position wal.Position
	Written  time.Time // see Backup
	Digest   wal.Hash
	Keys     int64
	Note     string
	Protect  bool   // see [Archive.SetProtected]
	Files    []File // Object is not set

	Unchecked bool // see Backup
	// CheckFile, if set, is called concurrently for each file that the backup is about to read.
	CheckFile func(ctx context.Context, name string) error
}

// Progress reports how far a backup, fetch or check has come.
type Progress struct {
	Files, FilesTotal int
	Bytes, Total      int64 // bytes processed, and the total
	Sent              int64 // the part of Bytes that was transferred
}

// maxParallelTransfers is the number of objects transferred concurrently.
const maxParallelTransfers = 4

// CreateBackup backs up a state. It skips files whose content is already in the store, so it also
// resumes an interrupted attempt.
func (a *Archive) CreateBackup(ctx context.Context, src BackupSource, progress func(Progress)) (Backup, error) {
	id := make([]byte, 6)
	if _, err := rand.Read(id); err != nil {
		return Backup{}, err
	}
	b := Backup{Format: Format, ID: hex.EncodeToString(id), Cluster: a.o.Cluster, Group: a.o.Group, Node: src.Node, Position: src.Position, Digest: src.Digest, Keys: src.Keys,
		History: src.History, Written: src.Written, Created: time.Now().UTC(), Note: src.Note, Files: slices.Clone(src.Files)}
	b.Unchecked = src.Unchecked
	known := a.knownFiles(ctx)
	if err := a.recordReplaced(ctx, src.History); err != nil {
		return b, err
	}
	if src.Protect {
		if err := a.putEmpty(ctx, protectedNote(b.ID)); err != nil {
			return b, err
		}
	}
	for i, f := range b.Files {
		b.Files[i].Object = known.objects[f.identity()]
	}
	var err error
	if b.Sent, err = a.uploadAll(ctx, src, b, known.earlier, progress); err != nil {
		return b, err
	}
	if err := a.putManifest(ctx, b); err != nil {
		return b, err
	}
	// Until the manifest was written, a concurrent Expire could delete objects reused from an
	// earlier attempt or an old backup. Upload any that are missing now.
	_, err = a.uploadAll(ctx, src, b, nil, nil)
	return b, err
}

func (a *Archive) putManifest(ctx context.Context, b Backup) error {
	text, err := encodeChecksummed(b)
	if err != nil {
		return err
	}
	return a.putOnce(ctx, b.manifestName(), text)
}

// uploadAll ensures that every file's object exists and is not known to be damaged, sets
// File.Object, and returns the number of bytes uploaded.
func (a *Archive) uploadAll(
	ctx context.Context, src BackupSource, b Backup, earlier map[string]int, progress func(Progress),
) (int64, error) {
	notes, err := a.Notes(ctx)
	if err != nil {
		return 0, err
	}
	u := &uploader{Archive: a, fs: src.FS, checkFile: src.CheckFile, damaged: notes.Damaged, earlier: earlier}
	var sent atomic.Int64
	err = forEachFile(ctx, b.Files, progress, func(ctx context.Context, f *File) (int64, error) {
		path := src.FS.PathJoin(src.Dir, f.Name)
		n, err := u.upload(ctx, path, f)
		if err != nil {
			return 0, fmt.Errorf("back up %s: %w", path, err)
		}
		sent.Add(n)
		return n, nil
	})
	return sent.Load(), err
}

func (b Backup) manifestName() string {
	return fmt.Sprintf("backups/%020d-%s.json", b.Position.LSN, b.ID)
}

// BackedUpFilter returns a function that reports whether the archive is known to have a file with
// the same name, size and hash. A new backup does not read such a file.
func (a *Archive) BackedUpFilter(ctx context.Context) func(File) bool {
	known := a.knownFiles(ctx)
	return func(f File) bool { return known.objects[f.identity()] != "" }
}

func copyLocalFile(ctx context.Context, fs vfs.FS, path string, into io.Writer) (int64, error) {
	r, err := fs.Open(path, vfs.SequentialReadsOption)
	if err != nil {
		return 0, err
	}
	n, err := copyContent(ctx, into, r)
	return n, errors.Join(err, r.Close())
}

// newProgressReporter returns a function that reports one finished file. It is safe for concurrent
// use and serializes the calls to progress.
func newProgressReporter(files int, total int64, sent *atomic.Int64, progress func(Progress)) func(bytes int64) {
	var mu sync.Mutex
	p := Progress{FilesTotal: files, Total: total}
	return func(bytes int64) {
		mu.Lock()
		defer mu.Unlock()
		p.Files, p.Bytes, p.Sent = p.Files+1, p.Bytes+bytes, sent.Load()
		if progress != nil {
			progress(p)
		}
	}
}

// Backups lists the backups, ordered by epoch and then by LSN. If some manifests are unreadable, it
// returns the others together with an error that names them.
func (a *Archive) Backups(ctx context.Context) ([]Backup, error) {
	all, damaged, err := a.readManifests(ctx)
	if err != nil {
		return all, err
	}
	for _, m := range damaged {
		err = errors.Join(err, m.err)
	}
	return all, err
}

// SkipsBackups reports whether an error of [Archive.Backups] is about single manifests, and would
// recur. The archive can be continued without those.
func SkipsBackups(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, ErrVersion) || errors.Is(err, ErrCold)
}

// unreadableManifest is a manifest that is damaged or in cold storage.
type unreadableManifest struct {
	name string
	id   string  // by its name
	lsn  wal.LSN // by its name
	err  error
}

// newestManifests is how many manifests [Archive.NewestBackups] reads by each of its two orders.
const newestManifests = 2

// NewestBackups returns the backups with the highest LSNs and, because a rollback lowers the LSN,
// those that were written last. It reads no other manifests, and skips damaged ones.
func (a *Archive) NewestBackups(ctx context.Context) ([]Backup, error) {
	names, written, err := a.listManifests(ctx)
	if err != nil {
		return nil, err
	}
	older := max(len(names)-newestManifests, 0)
	newest := slices.Clone(names[older:])
	slices.SortStableFunc(names, func(x, y string) int { return written[x].Compare(written[y]) })
	newest = append(newest, names[older:]...)
	slices.Sort(newest)
	all, _, err := a.readNamedManifests(ctx, slices.Compact(newest))
	return all, err
}

// listManifests returns the names of the manifests by LSN, and when each was written.
func (a *Archive) listManifests(ctx context.Context) (names []string, written map[string]time.Time, err error) {
	written = map[string]time.Time{}
	err = a.list(ctx, "backups", func(name string, i ObjectInfo) error {
		names, written[name] = append(names, name), i.Modified
		return nil
	})
	return names, written, err
}

// readManifests is like Backups, but returns damaged and cold manifests apart from other errors.
func (a *Archive) readManifests(ctx context.Context) ([]Backup, []unreadableManifest, error) {
	names, _, err := a.listManifests(ctx)
	if err != nil {
		return nil, nil, err
	}
	return a.readNamedManifests(ctx, names)
}

func (a *Archive) readNamedManifests(
	ctx context.Context, names []string,
) (all []Backup, damaged []unreadableManifest, bad error) {
	for _, name := range names {
		switch b, err := a.readManifest(ctx, name); {
		case err == nil:
			all = append(all, b)
		case errors.Is(err, ErrDamaged), errors.Is(err, ErrCold):
			if errors.Is(err, ErrCold) {
				err = ErrCold // the store has added only the name
			}
			m := unreadableManifest{name: name, err: fmt.Errorf("%s: %w", name, err)}
			_, _ = fmt.Sscanf(name, "backups/%d-%12s", &m.lsn, &m.id) // it matches backupPattern
			damaged = append(damaged, m)
		case errors.Is(err, ErrNotFound): // it has just expired
		default:
			bad = errors.Join(bad, fmt.Errorf("%s: %w", name, err))
		}
	}
	slices.SortStableFunc(all, func(x, y Backup) int {
		return cmp.Or(cmp.Compare(x.Position.Epoch, y.Position.Epoch), cmp.Compare(x.Position.LSN, y.Position.LSN), x.Created.Compare(y.Created))
	})
	return all, damaged, bad
}

func (a *Archive) readManifest(ctx context.Context, name string) (Backup, error) {
	var b Backup
	r, err := a.get(ctx, name)
	if err != nil {
		return b, err
	}
	defer r.Close()
	if err := decodeChecksummed(r, &b); err != nil {
		return b, err
	}
	switch {
	case b.Format != Format:
		return b, fmt.Errorf("%w: the backup has format %d, this version supports %d", ErrVersion, b.Format, Format)
	case b.Cluster != a.o.Cluster || b.Group != a.o.Group || b.manifestName() != name:
		return b, fmt.Errorf("%w: the manifest describes %s of cluster %s", ErrDamaged, b.manifestName(), b.Cluster)
	}
	for _, f := range b.Files {
		raw, err := hex.DecodeString(f.Object)
		if err != nil || len(raw) != 32 || f.Name != filepath.Base(f.Name) || strings.HasPrefix(f.Name, ".") || f.Size < 0 {
			return b, fmt.Errorf("%w: file %q, object %q", ErrDamaged, f.Name, f.Object)
		}
	}
	err = a.addRowCheck(ctx, &b)
	return b, err
}

// readObject is like checkObject, and tries to note damage, so that no backup reuses the object.
func (a *Archive) readObject(ctx context.Context, f File, id string, w io.Writer) error {
	err := a.checkObject(ctx, f, id, w)
	if errors.Is(err, ErrDamaged) {
		// The failure of another file may have ended ctx. A reader may lack the right to write.
		_ = a.putEmpty(context.WithoutCancel(ctx), damagedNote(id))
	}
	return err
}

// checkObject copies a file's object to w and verifies its hashes and size.
func (a *Archive) checkObject(ctx context.Context, f File, id string, w io.Writer) error {
	r, err := a.get(ctx, objectName(id))
	if err != nil {
		return err
	}
	defer r.Close()
	h, sum := a.hasher(), xxhash.New()
	// Hash first: a vfs.File may modify the buffer.
	n, err := copyContent(ctx, io.MultiWriter(h, sum, w), r)
	if err != nil {
		return fmt.Errorf("%s: %w", id, err)
	}
	if got := hexSum(h); got != f.Object || n != f.Size {
		return fmt.Errorf("%w: object %s has %d bytes with hash %s, want %d bytes",
			ErrDamaged, id, n, got, f.Size)
	}
	if got := wal.Hash(sum.Sum64()); f.Hash != 0 && got != f.Hash {
		return fmt.Errorf("%w: object %s has the checksum %s, but %s had %s on the node",
			ErrDamaged, id, got, f.Name, f.Hash)
	}
	return nil
}

// auditObject verifies a file's object, and notes damage so that no backup reuses it (R26).
func (a *Archive) auditObject(ctx context.Context, f File) error {
	return a.tryCopies(ctx, f.Object, func(id string) error { return a.auditCopy(ctx, f, id) })
}

func (a *Archive) auditCopy(ctx context.Context, f File, id string) error {
	err := a.checkObject(ctx, f, id, io.Discard)
	if !errors.Is(err, ErrDamaged) {
		return err
	}
	if noteErr := a.putEmpty(ctx, damagedNote(id)); noteErr != nil {
		return fmt.Errorf("%w; a new backup would reuse it, so delete %s first (the damage could not be recorded: %v)",
			err, a.objectKey(objectName(id)), noteErr)
	}
	return fmt.Errorf("%w; run replctl backup create, which does not reuse it", err)
}
