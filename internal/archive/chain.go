package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"repld/wal"
)

// The empty objects in this folder relate a generation to the earlier ones; see the package
// documentation. Release 0.5.0 and earlier never list it.
const (
	chainFolder    = "chain"
	parentPrefix   = chainFolder + "/parent-"
	replacesPrefix = chainFolder + "/replaces-"
	deletedMark    = chainFolder + "/deleted"
)

var chainPattern = regexp.MustCompile(
	`^chain/(parent-\d+-\d{10}-\d{20}-[0-9a-f]{16}-\d+|replaces-[A-Z2-7-]{1,64}|deleted)$`)

// Link says where a generation comes from. The zero value means that it has no known parent.
type Link struct {
	Parent int          `json:"parent,omitempty"` // the generation whose log this one continues
	Fork   wal.Position `json:"fork,omitzero"`    // the last position that it takes from Parent
	Began  time.Time    `json:"began,omitzero"`   // when its history began to serve
}

func (l Link) name() string {
	return fmt.Sprintf("%s%d-%010d-%020d-%s-%d",
		parentPrefix, l.Parent, l.Fork.Epoch, l.Fork.LSN, l.Fork.Hash, l.Began.UnixNano())
}

func parseLink(name string) (l Link, ok bool) {
	var hash string
	var nanos int64
	fields := strings.ReplaceAll(strings.TrimPrefix(name, parentPrefix), "-", " ")
	_, err := fmt.Sscanf(fields, "%d %d %d %s %d",
		&l.Parent, &l.Fork.Epoch, &l.Fork.LSN, &hash, &nanos)
	if err == nil {
		err = l.Fork.Hash.UnmarshalText([]byte(hash))
	}
	l.Began = time.Unix(0, nanos).UTC()
	return l, err == nil
}

// chainEntry is the content of a generation's chain folder.
type chainEntry struct {
	Link
	replaces []string // history ids
	deleted  bool
}

func (a *Archive) readChain(ctx context.Context) (e chainEntry, err error) {
	err = a.list(ctx, chainFolder, func(name string, _ ObjectInfo) error {
		id, replaces := strings.CutPrefix(name, replacesPrefix)
		link, isLink := parseLink(name)
		switch {
		case replaces:
			e.replaces = append(e.replaces, id)
		case name == deletedMark:
			e.deleted = true
		case isLink && e.Parent == 0 && link.Parent < a.Generation():
			e.Link = link
		}
		return nil
	})
	return e, err
}

// Link returns the link of this generation.
func (a *Archive) Link(ctx context.Context) (Link, error) {
	if a.Generation() == 1 {
		return Link{}, nil
	}
	e, err := a.readChain(ctx)
	return e.Link, err
}

// LinkToParent looks for fork in the earlier generations, and records the one that has it as the
// parent. The chain hash proves that both have the same history up to there. If there is none, as
// after a restore from another archive, it returns the zero Link.
func (a *Archive) LinkToParent(
	ctx context.Context, fork wal.Position, began time.Time,
) (Link, error) {
	parent, err := a.findParent(ctx, fork)
	if err != nil || parent == 0 {
		return Link{}, err
	}
	link := Link{Parent: parent, Fork: fork, Began: began.UTC()}
	return link, a.putEmpty(ctx, link.name())
}

// findParent returns the newest earlier generation that has fork, or 0.
func (a *Archive) findParent(ctx context.Context, fork wal.Position) (int, error) {
	for n := a.Generation() - 1; n > 0 && fork.LSN > 0; n-- {
		part, err := a.generation(n).contentsUpTo(ctx, fork)
		if err != nil {
			return 0, err
		}
		if part.has(fork) {
			return n, nil
		}
	}
	return 0, nil
}

// dependency returns the link if a restore of this generation can begin in its parent, and
// otherwise the zero Link. That ends when the log after the fork has expired.
func (a *Archive) dependency(ctx context.Context) (Link, error) {
	if a.Generation() == 1 {
		return Link{}, nil
	}
	e, err := a.readChain(ctx)
	if err != nil || e.Parent == 0 || e.deleted {
		return Link{}, err
	}
	first, err := a.firstChunk(ctx)
	if err != nil || first.First == e.Fork.LSN+1 {
		return e.Link, err
	}
	manifests, _, err := a.listManifests(ctx)
	if err != nil || len(manifests) > 0 {
		return Link{}, err
	}
	return e.Link, nil
}

// contents are backups and chunks of one or more generations, each in log order.
type contents struct {
	backups []Backup
	chunks  []Chunk
}

func (c contents) has(at wal.Position) bool {
	return slices.ContainsFunc(c.chunks, func(c Chunk) bool { return c.End == at }) ||
		slices.ContainsFunc(c.backups, func(b Backup) bool { return b.Position == at })
}

// contentsUpTo returns what this generation has up to fork, in a form that another generation can
// read. A chunk that extends beyond fork is cut there.
func (a *Archive) contentsUpTo(ctx context.Context, fork wal.Position) (out contents, err error) {
	if e, err := a.readChain(ctx); err != nil || e.deleted {
		return out, err
	}
	backups, err := a.Backups(ctx)
	if err != nil && !SkipsBackups(err) {
		return out, err
	}
	for _, b := range backups {
		if b.Position.LSN <= fork.LSN && b.Position.Epoch <= fork.Epoch {
			b.generation = a.Generation()
			out.backups = append(out.backups, b)
		}
	}
	chunks, err := a.undeletedChunks(ctx)
	if err == nil {
		out.chunks, err = a.chunksUpTo(ctx, chunks, fork)
	}
	return out, err
}

// undeletedChunks lists the log of this generation in a form that another generation can read.
func (a *Archive) undeletedChunks(ctx context.Context) ([]Chunk, error) {
	if e, err := a.readChain(ctx); err != nil || e.deleted {
		return nil, err
	}
	chunks, err := a.Chunks(ctx)
	for i := range chunks {
		chunks[i].generation = a.Generation()
	}
	return chunks, err
}

// chunksUpTo returns the chunks up to fork, and cuts one that extends beyond it.
func (a *Archive) chunksUpTo(ctx context.Context, chunks []Chunk, fork wal.Position) (out []Chunk, _ error) {
	for _, c := range chunks {
		if c.First > fork.LSN {
			continue
		}
		if c.End.Ahead(fork) {
			if c.End.LSN < fork.LSN { // of a later branch
				continue
			}
			f, err := a.findFrame(ctx, c, func(f *wal.Frame) bool { return f.End() == fork })
			if err != nil {
				return out, err
			}
			if f == nil {
				continue
			}
			c.uncut = cmp.Or(c.uncut, c.End)
			c.End = fork
		}
		out = append(out, c)
	}
	return out, nil
}

// findFrame returns the first matching frame of c, or nil if it has none that can be read.
func (a *Archive) findFrame(
	ctx context.Context, c Chunk, matches func(*wal.Frame) bool,
) (found *wal.Frame, err error) {
	err = a.ReadChunk(ctx, c, func(f *wal.Frame) error {
		if matches(f) {
			found = f
			return ErrStop
		}
		return nil
	})
	if errors.Is(err, ErrStop) || isUnusable(err) {
		err = nil
	}
	return found, err
}

// inheritance is what a generation takes from its ancestors.
type inheritance struct {
	contents
	fork      wal.Position // zero if it depends on none
	ancestors []int        // the parent first
}

// inherit follows the links, but not to the generation without, which may be 0.
func (a *Archive) inherit(ctx context.Context, without int) (all inheritance, err error) {
	for child := a; ; {
		link, err := child.dependency(ctx)
		if err != nil || link.Parent == 0 || link.Parent == without {
			return all, err
		}
		if child == a {
			all.fork = link.Fork
		}
		child = a.generation(link.Parent)
		part, err := child.contentsUpTo(ctx, link.Fork)
		if err != nil {
			return all, fmt.Errorf("generation %d: %w", link.Parent, err)
		}
		all.backups = append(part.backups, all.backups...)
		all.chunks = append(part.chunks, all.chunks...)
		all.ancestors = append(all.ancestors, link.Parent)
	}
}

// baseOf returns the newest backup of c from which its log leads to fork. That may be the empty
// state.
func (a *Archive) baseOf(ctx context.Context, c contents, fork wal.Position) (Backup, bool, error) {
	candidates := slices.Concat([]Backup{{ID: EmptyBackupID}}, c.backups)
	for _, b := range slices.Backward(candidates) {
		if b.IsRejected() {
			continue
		}
		path, err := a.VerifiedReplayPath(ctx, c.chunks, b.Position, 0, 0)
		if err != nil && !IsLasting(err) {
			return b, false, err
		}
		if err == nil && lastChunkEnd(path, b.Position) == fork {
			return b, true, nil
		}
	}
	return Backup{}, false, nil
}

// inheritedBase returns the backup with which a restore to the fork begins, and the log after it.
// It returns no backup if the ancestors do not lead to the fork.
func (a *Archive) inheritedBase(ctx context.Context, without int) (contents, error) {
	all, err := a.inherit(ctx, without)
	if err != nil || all.ancestors == nil {
		return contents{}, err
	}
	b, found, err := a.baseOf(ctx, all.contents, all.fork)
	if !found {
		return contents{}, err
	}
	base := []Backup{b}
	after := slices.DeleteFunc(all.chunks, func(c Chunk) bool { return c.precedes(base) })
	return contents{base, after}, nil
}

// HasBase reports whether the generation has a backup, a log from the first record, or ancestors
// that lead to its fork. Without one of them, none of its log can be restored.
func (a *Archive) HasBase(ctx context.Context) (bool, error) {
	own, err := a.NewestBackups(ctx)
	if err != nil || len(own) > 0 {
		return err == nil, err
	}
	first, err := a.firstChunk(ctx)
	if err != nil || first.First == 1 {
		return err == nil, err
	}
	base, err := a.inheritedBase(ctx, 0)
	return len(base.backups) > 0, err
}
