package redisdir

import (
	"repld/test/support/testenv"
)

// content identifies what a file of Redis holds. Each value above noKeys is another set of keys.
type content int8

const (
	absent content = iota
	noKeys
	lastContent = noKeys + 2 // of those that Redis writes
	ownSave     = lastContent + 1
)

// The indexes of the two files.
const (
	snapshotFile = iota
	aofFile
	eitherFile // as the source
)

// tail is what a crash in an append, a Redis or a bad disk has left at the end of the node's AOF.
type tail int8

const (
	noTail tail = iota
	uncommitted
	byRedis
	garbage
)

// world is a directory and a configuration, with the history that the directory does not show.
type world struct {
	files      [2]content
	aofIsNewer bool
	selected   int
	replicated bool

	data, marked, recorded bool
	record                 [2]content
	source                 int

	base       content // what the node's data began with
	owesWrites bool    // it has served imported data, and nobody has given that up

	saving    bool // the record also lists the files of an unfinished save
	tail      tail // after the content of the AOF
	unsaved   bool // the data has writes that no file has
	torn      bool // the data lacks writes of the last save
	putBack   bool // the snapshot was replaced by an equal one
	mixed     bool // a copy of the volume was unpacked over it
	ofCopy    bool // so was the selected file
	strayBase bool // a job has restored a base under a name that the manifest lacks
	newBase   bool // a job has replaced the base, but has left the commands
	renamed   bool // the snapshot is that of another instance
	requested bool // the operator has asked for a load
	asksDump  bool // that request names the snapshot
	expired   bool // it is older than an hour
	partial   bool // a job has restored the parts of the AOF without their manifest
	adopted   bool // a replicated node has recorded an empty snapshot without loading it
	chosen    bool // the data comes from a load or has been saved, so no recorded file is newer
}

func (w world) isOwn(file int) bool {
	c := w.files[file]
	return c == absent || c == w.record[file] || (w.saving && c == ownSave)
}

func (w world) hasOnlyEmptyDump() bool { return w.replicated && w.files == [2]content{noKeys} }

// verdict is that of a start, which serves once it has cut an append off or kept a damaged file.
func (w world) verdict() verdict {
	if v := w.decide(); v != cutAndServe && v != replaceAndServe {
		return v
	}
	return serve
}

func (w world) hasTail() bool { return w.tail != noTail && w.files[aofFile] == ownSave }

func (w world) hasStrayBase() bool { return w.strayBase && w.files[aofFile] != absent }

func (w world) hasNewBase() bool { return w.newBase && w.files[aofFile] == ownSave }

func (w world) lacksManifest() bool { return w.partial && w.files[aofFile] != absent }

// differs reports whether someone else has written a file since the record.
func (w world) differs(file int) bool {
	if file == aofFile && (w.lacksManifest() || w.hasNewBase() || (w.hasTail() && w.tail == byRedis)) {
		return w.data
	}
	return w.data && w.files[file] != absent && (!w.recorded || !w.isOwn(file))
}

// lacksRecorded reports whether Redis would start empty because a file has been deleted.
func (w world) lacksRecorded() bool {
	lacksAll := w.files == [2]content{} && w.record != [2]content{}
	return w.recorded && (lacksAll || (w.files[w.selected] == absent && w.record[w.selected] != absent))
}

func (w world) decide() verdict { return decide(w.facts()) }

func (w world) facts() facts {
	own, other := w.files[w.selected], w.files[1-w.selected]
	foreignTail := w.hasTail() && w.tail == byRedis
	changed := !w.isOwn(snapshotFile) || !w.isOwn(aofFile) || w.hasNewBase() || w.lacksManifest()
	hasDump := w.files[snapshotFile] != absent
	loadable := [2]bool{hasDump, w.files[aofFile] != absent && !w.partial}
	return facts{
		anyFile: w.files != [2]content{}, selected: loadable[w.selected],
		other:      loadable[1-w.selected] && !w.lacksManifest(),
		appendOnly: w.selected == aofFile, hasDump: hasDump, hasAOF: w.files[aofFile] != absent,
		dumpDiffers: w.differs(snapshotFile) || (w.putBack && hasDump && !w.differs(aofFile)),
		aofDiffers:  w.differs(aofFile), requestsDump: w.requested && w.asksDump,
		newerAOF:   w.selected == snapshotFile && hasDump && other != absent && w.aofIsNewer,
		hidesKeys:  own == noKeys && other > noKeys,
		replicated: w.replicated, hasData: w.data, marked: w.marked, recorded: w.recorded,
		deleted:      w.lacksRecorded(),
		filled:       true,
		importedElse: w.source == 1-w.selected,
		changed:      changed || (foreignTail && !w.saving),
		grown:        (w.hasTail() && w.tail == uncommitted) || (foreignTail && w.saving),
		ownTail:      w.tail == uncommitted,
		damaged:      w.hasTail() && w.tail == garbage && !changed,
		strayBase:    w.hasStrayBase(),
		staleIncr:    w.hasNewBase() && w.requested && !w.asksDump,
		putBack:      w.putBack && w.files[snapshotFile] != absent,
		requested:    w.requested,
		loadable:     !w.expired && ((w.asksDump && hasDump) || (!w.asksDump && loadable[aofFile])),
		behind:       w.torn, ahead: w.unsaved,
		mixed: w.mixed, restoredSave: w.ofCopy && loadable[w.selected],
		onlyEmpty: w.hasOnlyEmptyDump(),
		ofSibling: w.renamed && !w.data && w.files[snapshotFile] != absent,
	}
}

// start goes up to the commit of an import, where it may crash, or else serves.
func (w *world) start() {
	switch w.verdict() {
	case importSelected:
		w.data, w.recorded = true, true
		w.record = w.files
		w.source = w.selected
		w.tail = noTail
		w.base = w.files[w.selected]
	case importRequested:
		w.giveUpData()
		w.data, w.recorded, w.marked, w.chosen = true, true, true, true
		w.record = w.files
		w.source = eitherFile
		w.withdraw()
		w.newBase = false
		w.tail = noTail // it is now a part of the recorded content
	case serve:
		if w.hasOnlyEmptyDump() && !w.recorded {
			w.recorded, w.adopted = true, true
			w.source = eitherFile
		}
		w.data = true
		w.owesWrites = w.base != absent || w.chosen
		w.marked = w.marked || w.owesWrites
		w.record = w.files
		w.saving, w.torn, w.putBack = false, false, false
		w.tail = noTail
	default:
	}
}

func (w *world) write() {
	if w.verdict() == serve {
		w.start()
		w.unsaved = true
	}
}

// saveSteps is the number of steps of a save: the record, the AOF, the snapshot, the record.
const saveSteps = 4

// save crashes after so many steps.
func (w *world) save(steps int) {
	if w.verdict() != serve {
		return
	}
	w.start()
	w.marked, w.recorded, w.saving, w.chosen, w.owesWrites = true, true, true, true, true
	w.base = absent
	if w.selected == aofFile || w.source == aofFile || w.files[aofFile] == absent {
		w.source = eitherFile
	}
	if steps > 1 && w.selected == aofFile {
		w.files[aofFile] = ownSave
	}
	if steps > 2 {
		w.files[snapshotFile] = ownSave
		w.aofIsNewer = false
	}
	if steps == saveSteps {
		w.record = w.files
		w.saving, w.unsaved = false, false
	}
}

// appendSteps is the number of steps of an append: the record, the guard and the commands, the
// commit, the record.
const appendSteps = 4

// appendChanges crashes after so many steps.
func (w *world) appendChanges(steps int) {
	if w.verdict() != serve || w.selected != aofFile || w.files[aofFile] != ownSave {
		return
	}
	w.start()
	w.saving = steps < appendSteps
	w.unsaved = w.unsaved && steps < appendSteps
	w.aofIsNewer = w.aofIsNewer || steps > 1
	if steps == 2 {
		w.tail = uncommitted
	}
}

// redisStarts cuts the uncommitted commands off.
func (w *world) redisStarts() {
	if w.tail == uncommitted {
		w.tail = noTail
	}
}

// redisAppends needs an AOF that Redis can load.
func (w *world) redisAppends() {
	if w.tail != garbage {
		w.tail = byRedis
	}
}

// damageAOF spares writes of Redis, beside which the survey never reports damage.
func (w *world) damageAOF() {
	if w.tail != byRedis {
		w.tail = garbage
	}
}

func (w world) servesAfterDamage() bool {
	w.damageAOF()
	return w.verdict() == serve
}

func (w *world) restoreUnderOtherName() { w.strayBase = w.files[aofFile] != absent }
func (w *world) restoreOnlyBase()       { w.newBase = w.recorded && w.files[aofFile] == ownSave }

// keepDataBesideStray is the advice of [Dir.keepDataAdvice].
func (w *world) keepDataBesideStray() {
	if !servesWithoutStray(w.facts()) {
		w.moveFilesAway()
	}
	w.strayBase = false
	w.withdraw()
}

// loadsUnannounced reports whether advice that promises the node's data ends with a load instead.
func (w world) loadsUnannounced() bool {
	keep := map[verdict]event{
		refuseStrayBase: (*world).keepDataBesideStray,
		refuseStaleIncr: (*world).withdrawAndMoveAway,
		refuseChanged:   (*world).moveFilesAway,
		refusePutBack:   (*world).moveFilesAway,
	}[w.verdict()]
	if keep == nil || !w.data {
		return false
	}
	keep(&w)
	return w.verdict() == importRequested || w.verdict() == importSelected
}

func (w *world) emptyIncr() { w.newBase = false }

func (w *world) loadStrayIfAlone() {
	w.strayBase = false
	w.loadIfAlone()
}

func (w world) servesAfterIdleRedis() bool {
	w.redisStarts()
	return w.verdict() == serve
}

func (w *world) putSnapshotBack()   { w.putBack = w.data && w.files[snapshotFile] != absent }
func (w *world) copyRunningVolume() { w.torn = w.record[snapshotFile] == ownSave }
func (w *world) withdraw()          { w.requested, w.asksDump, w.expired = false, false, false }

// request asks for the file that a refusal would offer.
func (w *world) request() {
	w.asksDump = !advisesAOF(w.facts())
	w.requested, w.expired = true, false
}

func (w *world) requestOther()  { w.asksDump = w.requested && !w.asksDump }
func (w *world) forgetRequest() { w.expired = w.requested }

func (w *world) restoreWithoutManifest() {
	w.files[aofFile], w.partial, w.tail = lastContent, true, noTail
}
func (w *world) putManifestBack() { w.partial = false }

func (w *world) unpackWithoutSave() { w.mixed, w.ofCopy = w.data, false }
func (w *world) unpackWithSave()    { w.mixed, w.ofCopy = w.data, w.data }
func (w *world) unpackAfresh()      { w.mixed, w.ofCopy = false, false }

func (w *world) renameSnapshot() { w.renamed = w.files[snapshotFile] != absent }

func (w *world) useEmptyDirectory() {
	w.giveUpData()
	w.moveFilesAway()
}

func (w *world) withdrawAndMoveAway() {
	w.withdraw()
	w.moveFilesAway()
}

// loadIfAlone is the advice to load a file, which a replicated node does by an import.
func (w *world) loadIfAlone() {
	if w.replicated {
		w.moveFilesAway()
		return
	}
	if w.lacksManifest() && advisesAOF(w.facts()) {
		w.putManifestBack()
		return
	}
	w.request()
}

func (w *world) loseData() {
	w.saving, w.unsaved, w.torn, w.putBack, w.chosen = false, false, false, false, false
	w.data, w.recorded, w.mixed, w.ofCopy, w.adopted = false, false, false, false, false
	w.record = [2]content{}
	w.base = absent
}

func (w *world) loadWithoutData() {
	if w.replicated || w.files == [2]content{} {
		w.giveUpData()
		return
	}
	w.loadIfAlone()
}

func (w *world) giveUpData() {
	w.loseData()
	w.marked, w.owesWrites = false, false
}

func (w *world) moveFilesAway()    { w.files, w.record, w.recorded = [2]content{}, [2]content{}, false }
func (w *world) moveOtherAway()    { w.files[1-w.selected] = absent }
func (w *world) selectOther()      { w.selected = 1 - w.selected }
func (w *world) toggleReplicated() { w.replicated = !w.replicated }
func (w *world) damageRecord()     { w.recorded = false }
func (w *world) copyWithoutTimes() { w.aofIsNewer = !w.aofIsNewer }

func (w *world) keepOnlyOther() {
	w.selectOther()
	w.moveOtherAway()
}

type event = func(*world)

func allEvents() []event {
	events := []event{
		(*world).start, (*world).loseData, (*world).giveUpData, (*world).moveOtherAway,
		(*world).selectOther, (*world).toggleReplicated, (*world).damageRecord,
		(*world).copyWithoutTimes, (*world).write, (*world).putSnapshotBack,
		(*world).copyRunningVolume, (*world).request, (*world).redisStarts, (*world).redisAppends,
		(*world).damageAOF,
		func(w *world) { w.appendChanges(2) }, // servesAfterEverySave has the other steps
	}
	for steps := 1; steps <= saveSteps; steps++ {
		events = append(events, func(w *world) { w.save(steps) })
	}
	for c := noKeys; c <= testenv.Size(lastContent-1, lastContent); c++ {
		events = append(events, func(w *world) { // Redis runs
			w.files[w.selected] = c
			if w.selected == aofFile {
				w.tail = noTail
			}
			w.aofIsNewer = w.selected == aofFile
		})
	}
	return events
}

// remedies has what the message of each refusal advises.
var remedies = map[verdict][]event{
	refuseUnrecorded:    {(*world).moveFilesAway, (*world).loadIfAlone},
	refuseChanged:       {(*world).moveFilesAway, (*world).loadIfAlone},
	refuseImportedElse:  {(*world).moveFilesAway, (*world).loadIfAlone},
	refuseDataMissing:   {(*world).giveUpData, (*world).loadWithoutData},
	refuseIncompleteAOF: {(*world).moveFilesAway, (*world).putManifestBack},
	refuseReplicated:    {(*world).moveFilesAway, (*world).toggleReplicated},
	refuseOnlyOther:     {(*world).moveFilesAway, (*world).selectOther},
	refuseNewerAOF:      {(*world).moveFilesAway, (*world).selectOther, (*world).moveOtherAway},
	refuseHiddenKeys:    {(*world).moveOtherAway, (*world).keepOnlyOther},
	importSelected:      {(*world).start},
	importRequested:     {(*world).start},
	refusePutBack:       {(*world).moveFilesAway, (*world).loadIfAlone},
	refuseBehind:        {(*world).moveFilesAway, (*world).loadIfAlone},
	refuseDeleted:       {(*world).moveFilesAway, (*world).useEmptyDirectory},
	refuseRenamed:       {(*world).request},
	refuseRequest:       {(*world).withdraw},
	refuseStaleIncr:     {(*world).withdrawAndMoveAway, (*world).emptyIncr},
	refuseStrayBase:     {(*world).keepDataBesideStray, (*world).loadStrayIfAlone},

	refuseMixed:             {(*world).unpackAfresh},
	refuseMixedWithSave:     {(*world).request, (*world).unpackAfresh},
	refuseMixedReplicated:   {(*world).useEmptyDirectory},
	refuseReplicatedRequest: {(*world).withdrawAndMoveAway},
}
