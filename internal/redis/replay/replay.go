package replay

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
	"repld/wal"
)

// Report says what the commands leave out.
type Report struct {
	Flushes uint64
	// Omitted gives the reason for each key whose changes are missing. A key's name is omitted in
	// all databases, because MOVE and SWAPDB carry values between them.
	Omitted map[string]error
	// Groups are the streams whose entries are written, but not the changes of their consumer
	// groups.
	Groups map[string]bool
	// Partial are the large values that the commands change but do not contain. The records cannot
	// tell whether the receiver still has them.
	Partial map[string]Coverage
}

var (
	errMoved  = errors.New("a large value was renamed, moved or restored, and its record does not hold the elements")
	errChunks = errors.New("a long string was renamed, moved or restored, or begun before the first record")
	errEdited = errors.New("a large document was changed in part, and its record does not hold the rest")
	errSource = errors.New("it may have been renamed to a key that is left out")
)

// Write writes the commands in RESP. It calls records twice, first to find the keys to omit. Unless
// selects is nil, it writes only the changes of the keys for which that returns true, and no change
// of a database or library.
func Write(
	w io.Writer, selects func(key string) bool, records func(each func(wal.Record) error) error,
) (Report, error) {
	report := Report{Omitted: map[string]error{}, Groups: map[string]bool{}}
	run := func(out io.Writer) (pass, error) {
		report.Flushes = 0
		p := pass{
			Report: &report, out: bufio.NewWriter(out), selects: selects,
			chunks: map[kv.ID][]layout.Effect{}, sources: map[string][][]string{},
		}
		if err := records(p.replayRecord); err != nil {
			return p, err
		}
		p.sendExpiries()
		return p, p.out.Flush()
	}
	first, err := run(io.Discard)
	if err != nil {
		return report, err
	}
	for _, key := range first.edited {
		first.omitSourcesOf(key)
	}
	second, err := run(w)
	report.Partial = second.partialKeys()
	maps.DeleteFunc(report.Omitted, func(key string, _ error) bool { return selects != nil && !selects(key) })
	return report, err
}

// pass holds the state of one pass over the records.
type pass struct {
	*Report
	out     *bufio.Writer
	selects func(key string) bool // nil for all
	db      int
	chunks  map[kv.ID][]layout.Effect // chunks of large strings that are not sent yet
	// expiries holds the expiry times of large values, which are sent last. Otherwise a time that
	// has passed, but that a later record extends, would delete elements that no later command
	// restores.
	expiries [kv.Databases]map[string]int64
	coverage [kv.Databases]map[string]Coverage // of the large values

	edited  []string              // the keys that are omitted with errEdited
	sources map[string][][]string // by key and record; see noteSources
}

func (p *pass) replayRecord(r wal.Record) error {
	changes, err := keychange.Decode(r)
	if err != nil || changes.Conversion {
		return err
	}
	if p.selects != nil {
		changes.Libraries = nil
		changes.Databases = slices.DeleteFunc(changes.Databases, func(e layout.Effect) bool {
			return e.Op != layout.OpClear
		})
	}
	for _, e := range changes.Databases {
		if e.Op == layout.OpClear {
			p.Flushes++
			continue
		}
		p.writeCommand("SWAPDB", formatInt(e.Database), formatInt(e.Other))
		p.expiries[e.Database], p.expiries[e.Other] = p.expiries[e.Other], p.expiries[e.Database]
		p.coverage[e.Database], p.coverage[e.Other] = p.coverage[e.Other], p.coverage[e.Database]
	}
	for _, e := range changes.Rows {
		if e.Name[0] == layout.NameChunk && e.Op == layout.OpSet {
			p.chunks[e.ID] = append(p.chunks[e.ID], layout.Effect{Name: slices.Clone(e.Name), Value: slices.Clone(e.Value)})
		}
	}
	p.omitMoves(changes.Keys)
	p.noteSources(changes.Keys)
	for _, k := range changes.Keys {
		if p.Omitted[k.Key] == nil && (p.selects == nil || p.selects(k.Key)) {
			p.noteCoverage(k)
			if err := p.replayKey(k); err != nil {
				p.Omitted[k.Key] = err
			}
		}
		delete(p.chunks, k.Entry.Rows)
	}
	p.replayLibraries(changes.Libraries)
	return nil
}

// omitMoves omits the target of a move that cannot be written, and each key that may be its source.
func (p *pass) omitMoves(keys []*keychange.Key) {
	var reason error
	for _, k := range keys {
		switch {
		case !k.Assigned:
		case k.Entry.Type == kv.TypeLargeString:
			if c, err := layout.DecodeChunking(k.Entry.Value); err != nil || c.Stored != len(p.chunks[k.Entry.Rows]) {
				reason = errChunks
			}
		case !k.HasFullValue():
			reason = errMoved
		case k.Entry.Type == kv.TypeStream && slices.ContainsFunc(keys, func(k *keychange.Key) bool { return k.Deleted }):
			reason = errMoved // the stream may have had consumer groups
		}
	}
	for _, k := range keys {
		if reason != nil && k.Meta && (k.Assigned || k.Entry.Rows == 0) {
			p.Omitted[k.Key] = reason
		}
	}
}

// noteSources takes each key that a record deletes for the source of each value that it sets.
func (p *pass) noteSources(keys []*keychange.Key) {
	var deleted []string
	for _, k := range keys {
		if k.Deleted {
			deleted = append(deleted, k.Key)
		}
	}
	for _, k := range keys {
		if deleted != nil && !k.Deleted && k.HasFullValue() {
			p.sources[k.Key] = append(p.sources[k.Key], deleted)
		}
	}
}

// omitSourcesOf keeps the values that were renamed to an omitted key from being deleted.
func (p *pass) omitSourcesOf(key string) {
	for _, source := range slices.Concat(p.sources[key]...) {
		if p.Omitted[source] == nil {
			p.Omitted[source] = errSource
			p.omitSourcesOf(source)
		}
	}
}

func (p *pass) replayKey(k *keychange.Key) error {
	p.selectDB(k.Database)
	key, e := []byte(k.Key), k.Entry
	if k.Meta {
		delete(p.expiries[p.db], k.Key)
	}
	switch {
	case k.Deleted:
		p.writeCommand("DEL", key)
	case e.Type == kv.TypeString && e.ExpireAt != 0:
		p.writeCommand("SET", key, e.Value, []byte("PXAT"), formatInt(e.ExpireAt))
		return nil
	case e.Type == kv.TypeString:
		p.writeCommand("SET", key, e.Value)
	case e.Type == kv.TypeModule:
		if err := p.replayModuleValue(k); err != nil {
			return err
		}
	case e.Type != kv.TypeLargeString:
		if err := p.replayCollection(k); err != nil {
			return err
		}
	default:
		if err := p.replayChunks(k); err != nil {
			return err
		}
	}
	if e.Rows != 0 && k.OldExpireAt != 0 {
		p.writeCommand("PERSIST", key)
	}
	switch {
	case e.ExpireAt == 0:
	case e.Rows == 0:
		p.writeCommand("PEXPIREAT", key, formatInt(e.ExpireAt))
	case p.expiries[p.db] == nil:
		p.expiries[p.db] = map[string]int64{k.Key: e.ExpireAt}
	default:
		p.expiries[p.db][k.Key] = e.ExpireAt
	}
	return nil
}

func (p *pass) replayChunks(k *keychange.Key) error {
	key, written := []byte(k.Key), p.chunks[k.Entry.Rows]
	chunks, err := layout.DecodeChunking(k.Entry.Value)
	switch {
	case err != nil:
		return err
	case k.Assigned && chunks.Stored == chunks.Count():
		p.writeCommand("SET", key, chunks.Join(written))
		return nil
	case k.Assigned:
		p.writeCommand("DEL", key)
	}
	for _, chunk := range written {
		p.writeCommand("SETRANGE", key, formatInt(chunks.Offset(chunk.Name)), chunk.Value)
	}
	return nil
}

func (p *pass) replayModuleValue(k *keychange.Key) error {
	meta, err := k.Entry.ModuleMeta()
	if err != nil || (meta.Rows != 0 && len(k.Elements) == 0) { // only the expiry time has changed
		return err
	}
	value, whole := meta.Join(k.Elements)
	if !whole {
		p.edited = append(p.edited, k.Key)
		return errEdited
	}
	if err := rdbconv.CheckStoredModule(meta.Module); err != nil {
		return err
	}
	payload := rdb.Encode(&rdb.Object{Type: rdb.Module, Module: meta.Module, Text: value})
	p.writeCommand("RESTORE", []byte(k.Key), formatInt(0), payload, []byte("REPLACE"))
	return nil
}

func (p *pass) replayCollection(k *keychange.Key) error {
	if k.Groups {
		p.Groups[k.Key] = true
	}
	var timed [][][]byte
	patch := collection.Patch{
		Send: func(words ...[]byte) bool { p.writeCommand(string(words[0]), words[1:]...); return true },
		Expire: func(key, field []byte, at int64) {
			timed = append(timed, [][]byte{key, formatInt(at), []byte("FIELDS"), formatInt(1), field})
		},
	}
	err := patch.SendRecordChange(k)
	for _, args := range timed {
		p.writeCommand("HPEXPIREAT", args...)
	}
	return err
}

// replayLibraries sends deletions first, because a function may move from one library to another.
func (p *pass) replayLibraries(changed []keychange.Library) {
	for _, l := range changed {
		if l.Source == nil {
			p.writeCommand("FUNCTION", []byte("DELETE"), []byte(l.Name))
		}
	}
	for _, l := range changed {
		if l.Source != nil {
			p.writeCommand("FUNCTION", []byte("LOAD"), []byte("REPLACE"), l.Source)
		}
	}
}

func (p *pass) sendExpiries() {
	for db, keys := range p.expiries {
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			p.selectDB(db)
			p.writeCommand("PEXPIREAT", []byte(key), formatInt(keys[key]))
		}
	}
}

func (p *pass) selectDB(db int) {
	if db != p.db {
		p.db = db
		p.writeCommand("SELECT", formatInt(db))
	}
}

// writeCommand ignores errors: the writer keeps the first one for Flush.
func (p *pass) writeCommand(name string, args ...[]byte) {
	_, _ = fmt.Fprintf(p.out, "*%d\r\n$%d\r\n%s\r\n", 1+len(args), len(name), name)
	for _, arg := range args {
		_, _ = fmt.Fprintf(p.out, "$%d\r\n%s\r\n", len(arg), arg)
	}
}

func formatInt[N int | int64](n N) []byte { return strconv.AppendInt(nil, int64(n), 10) }
