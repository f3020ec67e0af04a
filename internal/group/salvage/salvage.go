package salvage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/operate/admin"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

// Limits on the memory, the record size and the retries of a salvage.
const (
	salvageMemory = 32 << 20
	salvageKeys   = 256
	salvageBytes  = 1 << 20
	salvageTries  = 50
)

// job is one salvage, on the active, over a log suffix that the history lacks (R9).
//
// Effects are absolute, so only the last effect on a key matters: its net effect. It is reapplied
// as an ordinary write if the new history has not modified the key since the histories diverged.
// Otherwise it is listed as a conflict and skipped. So is a key that builds on a skipped change: a
// flush, or a change that --except excludes. A skipped key holds back its [connections]. Keys are
// processed in hash partitions (parts), so that the memory for values is bounded for a suffix of
// any size.
type job struct {
	*Service
	req    admin.SalvageRequest
	except predicate.List
	suffix suffix
	result admin.SalvageResult
	emit   func(admin.Event)
	now    time.Time

	parts    uint64
	partFile *partFile               // nil if there is one part, or no room for it
	moved    map[keychange.Name]bool // the sources and targets of moves

	// shared is the number of writes after the fork that the suffix and the history share.
	shared int
	// isCut is set if a point-in-time promotion has ended the history at the fork.
	isCut     bool
	cutReason string // its [wal.EpochStart.Cut]
	// inOtherRange is set while a record before suffix.from is read. Its changes are skipped like
	// those of --except.
	inOtherRange bool
	// unmarked is set if the suffix may begin below state version 4. It may then lack the notes of
	// layout.Origin.
	unmarked bool

	// These fields are set by prescanSuffix.
	swapped   [kv.Databases]bool // an operator must decide where the keys of these databases belong
	moves     []keyMove
	libraries map[string]*libraryChange
	flushes   bool // the suffix has a flush
	// hasResults is set if it has a saved result of REPLD.ONCE that has not expired.
	hasResults bool
	// selectedBytes is the size of the records with a key that --keys selects.
	selectedBytes int64

	connections      connections
	sources, targets nameSet // of the records that may move a value or an element

	conflicts  nameSet // reported as such, and not written by an earlier run
	outlived   nameSet // expired in the suffix, and left alone because a client has written them
	streams    nameSet // merged, which repeats only their new entries
	dependents nameSet // keys that build on a skipped change
	kept       nameSet // sources whose value has gone to a key that is not written
	// unwritten is indexed by hashName: what the key receives up to this LSN is not written.
	unwritten map[uint64]wal.LSN

	isSplitting bool // each unit gets a record of its own, even in a small component

	phase          phase
	newlyUnwritten bool // the phase has added to unwritten
}

// Salvage reapplies the writes of a quarantined suffix on the active. Unless req.Apply is set, it
// only reports what it would write.
func (sv *Service) Salvage(ctx context.Context, req admin.SalvageRequest, emit func(admin.Event)) (admin.SalvageResult, error) {
	if err := checkResolution(req); err != nil {
		return admin.SalvageResult{}, err
	}
	req.Node, req.Keys = cmp.Or(req.Node, sv.o.Node), cmp.Or(req.Keys, "*")
	req.Limit = min(max(cmp.Or(req.Limit, 100), 0), 1000)
	s := &job{Service: sv, req: req, emit: emit, now: sv.o.Now()}
	s.conflicts, s.outlived, s.streams = nameSet{}, nameSet{}, nameSet{}
	s.result = admin.SalvageResult{Name: req.Name, Applied: req.Apply}
	if req.GiveUp {
		err := s.giveUp(ctx)
		return s.result, err
	}
	var err error
	if s.except, err = predicate.ParseList(req.Exceptions()); err != nil {
		return s.result, err
	}
	if s.suffix, err = sv.findSuffix(ctx, req.Node, req.Name); err != nil {
		return s.result, err
	}
	s.result.Node = s.suffix.node
	s.result.From, s.result.To = s.suffix.from, s.suffix.to
	s.result.Records = uint64(s.suffix.to.LSN - s.suffix.from.LSN)
	defer s.keepLog()()
	err = s.run(ctx)
	if err != nil && s.writes() {
		err = fmt.Errorf("salvage has stopped and may have reapplied some keys; "+
			"repeat it once this step can succeed: %w", err)
	}
	return s.result, err
}

func (s *job) run(ctx context.Context) error {
	if err := s.locateSuffix(ctx); err != nil {
		return err
	}
	if s.req.CheckExcept && s.except == nil {
		return s.findMistake(ctx)
	}
	if s.req.CheckExcept {
		return s.checkExceptions(ctx)
	}
	raw, err := s.prescanSuffix(ctx)
	if err != nil {
		return err
	}
	if err := s.checkLogLimit(); err != nil {
		return err
	}
	if err := s.findMoveSources(ctx); err != nil {
		return err
	}
	if err := s.traceRenames(ctx); err != nil {
		return err
	}
	s.parts = uint64(raw/s.PartBytes) + 1
	if s.parts > 1 {
		defer s.closePartFile()
		if err := s.toleratePartFileError(s.createPartFile(ctx)); err != nil {
			return err
		}
	}
	// A source may hold the only copy of a value until its target is written. So the targets are
	// decided before anything is written, as are all connected keys, and the sources are written
	// last.
	for again := len(s.targets)+len(s.connections.components) > 0; again; {
		if again, err = s.runPhase(ctx, phaseTargets); err != nil {
			return err
		}
	}
	if _, err := s.runPhase(ctx, phaseOthers); err != nil {
		return err
	}
	if s.lastPhase() == phaseSources {
		if _, err := s.runPhase(ctx, phaseSources); err != nil {
			return err
		}
	}
	if err := s.salvageLibraries(ctx); err != nil {
		return err
	}
	if err := s.salvageResults(ctx); err != nil {
		return err
	}
	if err := s.reportPartialTransactions(ctx); err != nil {
		return err
	}
	return s.endWait(ctx)
}

// phase selects the keys of one pass over all parts.
type phase string

const (
	phaseTargets phase = "checking connected keys" // only decides, also on unselected keys
	phaseOthers  phase = "keys"
	phaseSources phase = "connected keys"
)

func (s *job) lastPhase() phase {
	if len(s.sources)+len(s.moves)+len(s.connections.components) > 0 {
		return phaseSources
	}
	return phaseOthers
}

// runPhase processes the keys of a phase. It reports whether that has kept further sources.
func (s *job) runPhase(ctx context.Context, p phase) (bool, error) {
	s.phase, s.newlyUnwritten = p, false
	for part := range s.parts {
		if err := s.processPartition(ctx, part); err != nil {
			return false, err
		}
		if s.parts > 1 {
			s.emit(admin.Event{Message: fmt.Sprintf("%s: part %d of %d", p, part+1, s.parts), Percent: 100 * float64(part+1) / float64(s.parts)})
		}
	}
	if !s.newlyUnwritten || p == phaseSources {
		return false, nil
	}
	before := len(s.kept)
	err := s.traceBackward(ctx, s.kept)
	return len(s.kept) > before, err
}

// processPartition processes the keys of one hash partition.
func (s *job) processPartition(ctx context.Context, part uint64) error {
	keys, err := s.collectNetEffects(ctx, part)
	if err != nil {
		return err
	}
	seen := s.newConflictScanner(keys)
	if err := s.scanHistoryOf(ctx, part, seen); err != nil {
		return err
	}
	var batch []linkedKeys
	size := 0
	units := s.groupLinkedKeys(keys)
	s.orderByComponent(units)
	for i, u := range units {
		batch = append(batch, u)
		size += u.bytes()
		continues := i+1 < len(units) && s.shareRecord(u, units[i+1])
		if (len(batch) >= salvageKeys || size >= salvageBytes) && !continues {
			if err := s.writeBatch(ctx, seen, batch); err != nil {
				return err
			}
			batch, size = batch[:0], 0
		}
	}
	if err := s.writeBatch(ctx, seen, batch); err != nil {
		return err
	}
	s.noteUnwrittenTargets(keys)
	if s.phase != phaseTargets {
		s.reportKeys(keys)
	}
	return nil
}

func (s *job) reportKeys(keys netEffects) {
	for _, k := range keys {
		if !s.selectsKey(k.Name) {
			continue
		}
		// Not in its verdict, so that another --resolve can still replace the first.
		if k.resolved && k.reason == reasonTouched {
			k.verdict, k.reason = admin.SalvageSame, "resolved by an earlier run"
		}
		item := admin.SalvageItem{Database: k.Database, Key: shortKey(k.Key), Op: "set",
			Bytes: k.bytes(), LSN: k.lsn, Verdict: k.verdict, Reason: k.reason}
		if k.deleted() {
			item.Op = "del"
		}
		if k.heldBack {
			s.result.HeldBack++
		}
		if s.outcomeOf(k).keepsWritesRefused() {
			s.result.InTransactions++
		}
		s.noteUnapplied(k)
		s.addResultItem(item)
	}
}

// addResultItem adds an item to the result. Conflicts are listed first, and displace other items.
func (s *job) addResultItem(item admin.SalvageItem) {
	r := &s.result
	r.Keys++
	at := len(r.Items)
	switch item.Verdict {
	case admin.SalvageApply:
		r.Apply++
	case admin.SalvageConflict:
		at = min(at, int(r.Conflicts))
		r.Conflicts++
	case admin.SalvageSame:
		r.Same++
	case admin.SalvageExpired:
		r.Expired++
	}
	r.Items = slices.Insert(r.Items, at, item)
	r.Items = r.Items[:min(len(r.Items), s.req.Limit)]
}
