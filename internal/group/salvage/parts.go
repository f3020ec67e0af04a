package salvage

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cespare/xxhash/v2"

	"repld/internal/base/spill"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// partRecord is a decoded record, or what one part needs of it.
type partRecord struct {
	keychange.Record
	LSN          wal.LSN
	InOtherRange bool         // in the suffix: see [job.inOtherRange]
	Removal      bool         // in the history: expiry or eviction wrote it
	Writer       recordWriter // in the history
	Resolves     bool         // in the history: see [resolvedSetting]
}

// partFile has the changes of the suffix and of the history, with a stream of each for each part.
// It makes the work of a salvage proportional to the size of the logs (R35). Without it, each part
// reads both logs.
type partFile struct {
	file            *spill.File
	suffix, history []*spill.Stream // nil once it will not be read again
	cursor          historyCursor   // the end of the history in the file

	partOf   func(keychange.Name) uint64
	keys     *nameFilter        // those that the salvage decides on
	rowParts map[kv.ID][]uint64 // the parts whose keys have had the rows
	pieces   map[uint64]*partRecord

	// All streams share one encoder, because it keeps a buffer of the size of its largest message.
	encoder *gob.Encoder
	output  struct{ io.Writer }
	types   bytes.Buffer // the encoder's first message, with which each decoder begins
}

// nameFilter is a Bloom filter with one hash function.
type nameFilter [4 << 20]byte

func (f *nameFilter) bit(n keychange.Name) (*byte, byte) {
	h := hashName(n)
	return &f[h/8%uint64(len(f))], 1 << (h % 8)
}

func (f *nameFilter) add(n keychange.Name) {
	b, mask := f.bit(n)
	*b |= mask
}

func (f *nameFilter) mayHave(n keychange.Name) bool {
	b, mask := f.bit(n)
	return *b&mask != 0
}

// partOf returns the part of a key. The keys that moves connect are all in part 0, and a small
// component is in one part.
func (s *job) partOf(name keychange.Name) uint64 {
	if s.moved[name] {
		return 0
	}
	if c := s.connections.of(name); c.isSmall() {
		return c.root % s.parts
	}
	return xxhash.Sum64String(name.Key) % s.parts
}

// createPartFile sets s.partFile, and adds the suffix to it.
func (s *job) createPartFile(ctx context.Context) error {
	s.emit(admin.Event{Message: fmt.Sprintf("dividing the records into %d parts", s.parts)})
	dir := s.o.FS.PathDir(s.o.DivergedDir)
	file, err := spill.Create(s.o.FS, dir, 2*int(s.parts), func(size int64) error {
		usage, err := s.o.FS.GetDiskUsage(dir) // without it, a full disk fails the write
		if err == nil && 3*size > int64(usage.AvailBytes)-s.o.DiskHeadroom {
			return errors.New("it would take more than a quarter of the free disk space")
		}
		return nil
	})
	if err != nil {
		return err
	}
	streams := make([]*spill.Stream, 2*s.parts)
	for i := range streams {
		streams[i] = file.Stream(i)
	}
	f := &partFile{
		file: file, suffix: streams[:s.parts], history: streams[s.parts:], cursor: s.newHistoryCursor(),
		partOf: s.partOf, keys: new(nameFilter), rowParts: map[kv.ID][]uint64{},
		pieces: map[uint64]*partRecord{},
	}
	s.partFile = f
	f.output.Writer = &f.types
	f.encoder = gob.NewEncoder(&f.output)
	if err := f.encoder.Encode(partRecord{}); err != nil {
		return err
	}
	// Rows can be written before their key has them, so this needs a pass of its own.
	err = s.eachRecord(ctx, func(_ wal.Record, changes keychange.Record) {
		for _, k := range changes.Keys {
			if s.selectsKey(k.Name) || s.moved[k.Name] || s.targets.has(k.Name) || s.connections.of(k.Name) != nil {
				f.include(k)
			}
		}
	})
	if err != nil {
		return err
	}
	var writeErr error
	err = s.eachRecord(ctx, func(r wal.Record, changes keychange.Record) {
		for _, k := range changes.Keys {
			k.Elements = nil // Rows has them
		}
		if writeErr == nil {
			writeErr = f.add(f.suffix, partRecord{Record: changes, LSN: r.LSN, InOtherRange: s.inOtherRange})
		}
	})
	if err != nil {
		return err
	}
	return writeErr
}

// toleratePartFileError returns err, unless the salvage can go on without its part file.
func (s *job) toleratePartFileError(err error) error {
	if !errors.Is(err, spill.ErrWrite) {
		return err
	}
	s.closePartFile()
	s.emit(admin.Event{Message: fmt.Sprintf("%v; each of %d parts now reads all records, which is "+
		"slow; to avoid that, free disk space on %s and repeat the command", err, s.parts, s.o.Node)})
	return nil
}

func (s *job) closePartFile() {
	if s.partFile != nil {
		_ = s.partFile.file.Close() // its data is not needed
		s.partFile = nil
	}
}

// eachRecordOf is like [job.eachRecord], but may leave out what does not concern a part.
func (s *job) eachRecordOf(ctx context.Context, part uint64, fn func(wal.LSN, keychange.Record)) error {
	if s.partFile == nil {
		return s.eachRecord(ctx, func(r wal.Record, changes keychange.Record) { fn(r.LSN, changes) })
	}
	defer func() { s.inOtherRange = false }()
	return s.partFile.each(ctx, s.partFile.suffix[part], func(r partRecord) {
		s.inOtherRange = r.InOtherRange
		fn(r.LSN, r.Record)
	})
}

// scanHistoryOf advances the new scanner of a part to the end of the log.
func (s *job) scanHistoryOf(ctx context.Context, part uint64, seen *conflictScanner) error {
	end := s.o.Log.End().LSN
	if f := s.partFile; f != nil {
		err := f.cursor.readTo(ctx, end, func(r partRecord) error {
			for i := range r.Rows {
				r.Rows[i].Value = nil // the scanner compares only Elements
			}
			return f.add(f.history, r)
		})
		if err == nil {
			seen.cursor = f.cursor
			stream := f.history[part]
			if s.phase == s.lastPhase() {
				f.history[part] = nil
			}
			return f.each(ctx, stream, seen.scanRecord)
		}
		if err := s.toleratePartFileError(err); err != nil {
			return err
		}
	}
	return seen.scanTo(ctx, end)
}

// include makes the file take the changes of a key and of its rows.
func (f *partFile) include(k *keychange.Key) {
	f.keys.add(k.Name)
	id, part := k.Entry.Rows, f.partOf(k.Name)
	if id != 0 && !slices.Contains(f.rowParts[id], part) {
		f.rowParts[id] = append(f.rowParts[id], part)
	}
}

// add divides a record among the streams of the parts that it concerns.
func (f *partFile) add(streams []*spill.Stream, r partRecord) error {
	defer clear(f.pieces)
	piece := func(part uint64) *partRecord {
		if f.pieces[part] == nil {
			p := r
			p.Record = keychange.Record{Databases: r.Databases}
			p.Origin = layout.Origin{Computed: r.Origin.Computed, Expiry: r.Origin.Expiry}
			f.pieces[part] = &p
		}
		return f.pieces[part]
	}
	if len(r.Databases) > 0 {
		for part := range streams {
			piece(uint64(part))
		}
	}
	for _, k := range r.Keys {
		if f.keys.mayHave(k.Name) {
			p := piece(f.partOf(k.Name))
			p.Keys = append(p.Keys, k)
		}
	}
	for _, e := range r.Rows {
		for _, part := range f.rowParts[e.ID] {
			p := piece(part)
			p.Rows = append(p.Rows, e)
		}
	}
	for _, id := range r.Shortened {
		for _, part := range f.rowParts[id] {
			p := piece(part)
			p.Shortened = append(p.Shortened, id)
		}
	}
	for _, id := range r.Garbage {
		for _, part := range f.rowParts[id] {
			p := piece(part)
			p.Garbage = append(p.Garbage, id)
		}
	}
	for part, p := range f.pieces {
		if streams[part] == nil {
			continue
		}
		f.output.Writer = streams[part]
		if err := f.encoder.Encode(p); err != nil {
			return err
		}
	}
	return nil
}

func (f *partFile) each(ctx context.Context, s *spill.Stream, fn func(partRecord)) error {
	in, err := s.NewReader()
	if err != nil {
		return err
	}
	decoder := gob.NewDecoder(io.MultiReader(bytes.NewReader(f.types.Bytes()), in))
	if err := decoder.Decode(new(partRecord)); err != nil {
		return err
	}
	for ctx.Err() == nil {
		var r partRecord
		err := decoder.Decode(&r)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		fn(r)
	}
	return context.Cause(ctx)
}
