package redisdir

// facts is all that decides a start. Of the snapshot and the AOF, the selected one is that which
// Redis would load with this configuration.
type facts struct {
	anyFile      bool // of Redis, even a part of an AOF
	selected     bool // it exists
	other        bool // it exists
	newerAOF     bool // the snapshot is selected, but the AOF was written later
	hidesKeys    bool // only the other has keys; false until the selected one has been loaded
	replicated   bool // see [Dir.Replicated]
	onlyEmpty    bool // it is replicated, and has only an empty snapshot, as a package leaves it
	ofSibling    bool // there is no data, and the snapshot may be that of another instance
	hasData      bool // the node's data directory is not empty
	marked       bool // an import or a save has once been made here
	recorded     bool // the data directory has a readable record
	deleted      bool // that record has what Redis would load, but the directory does not
	changed      bool // a file differs from that record
	grown        bool // instead, the AOF is its recorded content and more, within a recorded append
	ownTail      bool // if so, the rest is that append before its commit
	damaged      bool // instead, only one file of the AOF differs, and no Redis can have written it
	strayBase    bool // a base is neither recorded nor listed, so a load would leave it out
	staleIncr    bool // the AOF to load has another base than the record, but the node's commands
	importedElse bool // the record names another file than the selected one
	putBack      bool // a file equals the record, but someone has written it again
	mixed        bool // a copy of the data directory was unpacked over other files
	restoredSave bool // if so, the file to load is from that copy
	requested    bool // the operator has asked to load a file
	loadable     bool // there is one such request, it is recent, and its file exists

	// These only choose the file that a refusal offers to load.
	appendOnly              bool
	hasDump, hasAOF         bool // the latter even without a manifest
	dumpDiffers, aofDiffers bool // from the record; if neither does, it was put back
	requestsDump            bool

	// These are false until the node has recovered its data.
	filled bool // the data may have keys or functions
	behind bool // the data lacks a part of the last save, and has no peer or archive
	ahead  bool // the data may have writes that the files lack
}

// verdict is what a start does.
type verdict int

const (
	serve verdict = iota
	cutAndServe
	replaceAndServe
	importSelected
	importRequested
	refuseUnrecorded
	refuseChanged
	refuseImportedElse
	refuseDataMissing
	refuseReplicated
	refuseRenamed
	refuseOnlyOther
	refuseIncompleteAOF
	refuseNewerAOF
	refuseHiddenKeys
	refusePutBack
	refuseBehind
	refuseMixed
	refuseMixedWithSave
	refuseMixedReplicated
	refuseRequest
	refuseReplicatedRequest
	refuseStrayBase
	refuseStaleIncr
	refuseDeleted
)

// decide is the rule of every start. It is asked again before an import commits, and once the node
// has recovered its data.
func decide(f facts) verdict {
	switch {
	case f.requested && !f.loadable:
		return refuseRequest
	case f.requested && f.replicated:
		return refuseReplicatedRequest
	case f.strayBase: // someone has restored under another name, and a start would have old data
		return refuseStrayBase
	case f.staleIncr: // a load would give a state that never existed
		return refuseStaleIncr
	case f.requested:
		return importRequested
	case f.hasData:
		return decideWithData(f)
	case f.marked:
		return refuseDataMissing
	case f.ofSibling:
		return refuseRenamed
	case !f.anyFile, f.onlyEmpty:
		return serve
	case f.replicated:
		return refuseReplicated
	case !f.selected && f.other:
		return refuseOnlyOther
	case !f.selected:
		return refuseIncompleteAOF
	case f.newerAOF:
		return refuseNewerAOF
	case f.hidesKeys:
		return refuseHiddenKeys
	}
	return importSelected
}

// servesWithoutStray reports whether it is enough to move the stray bases away, and to withdraw any
// request, for the node to serve its own data.
func servesWithoutStray(f facts) bool {
	f.strayBase, f.staleIncr, f.requested = false, false, false
	f.filled = true // it is not known yet
	return decide(f) == serve
}

func decideWithData(f facts) verdict {
	switch {
	case f.mixed && f.replicated:
		return refuseMixedReplicated
	case f.mixed && f.restoredSave:
		return refuseMixedWithSave
	case f.mixed:
		return refuseMixed
	case f.deleted && f.filled && !f.changed:
		// Redis would start empty, so the keys may be meant to be gone.
		return refuseDeleted
	case !f.anyFile, f.onlyEmpty && !f.recorded:
		return serve
	case !f.recorded:
		return refuseUnrecorded
	case f.changed:
		return refuseChanged
	case f.grown && !f.ownTail:
		return refuseChanged
	case f.selected && f.importedElse:
		return refuseImportedElse
	case f.behind:
		return refuseBehind
	case f.putBack && f.ahead:
		return refusePutBack
	case f.grown:
		return cutAndServe
	case f.damaged:
		return replaceAndServe
	}
	return serve
}
