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
	hasData      bool // the node's data directory is not empty
	marked       bool // an import has once been completed here
	recorded     bool // the data directory has a readable record
	changed      bool // a file differs from that record
	importedElse bool // the record names another file than the selected one
}

// verdict is what a start does.
type verdict int

const (
	serve verdict = iota
	importSelected
	refuseUnrecorded
	refuseChanged
	refuseImportedElse
	refuseDataMissing
	refuseReplicated
	refuseOnlyOther
	refuseIncompleteAOF
	refuseNewerAOF
	refuseHiddenKeys
)

// decide is the rule of every start. An import asks it again before it commits.
func decide(f facts) verdict {
	if f.hasData {
		return decideWithData(f)
	}
	switch {
	case f.marked:
		return refuseDataMissing
	case !f.anyFile:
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

func decideWithData(f facts) verdict {
	switch {
	case !f.anyFile:
		return serve
	case !f.recorded:
		return refuseUnrecorded
	case f.changed:
		return refuseChanged
	case f.selected && f.importedElse:
		return refuseImportedElse
	}
	return serve
}
