package redisdir

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"

	"repld/internal/base/datadir"
)

// judge returns the path of the file to import, "" if the node may serve, or the refusal.
func (d Dir) judge(s survey) (source string, err error) {
	otherFlag := "--appendonly yes"
	if d.AppendOnly {
		otherFlag = "--appendonly no"
	}
	startEmpty := d.siblingAdvice(s) + "To start empty, " + d.MoveAway()
	switch decide(s.facts) {
	case serve, cutAndServe, replaceAndServe:
	case importSelected:
		source = d.join(s.selectedName)
	case importRequested:
		source = d.join(s.requestedName)
	case refuseUnrecorded:
		err = fmt.Errorf("nothing shows that %s was imported or saved by this node (%w). %s",
			d.join(s.files[0].Name), s.recordErr, d.chooseSide(s))
	case refuseChanged:
		err = fmt.Errorf("%s has changed since the import or the last save: it is damaged or was put "+
			"back, or a Redis has accepted writes that this node lacks. %s",
			d.join(s.changedNames[0]), d.chooseSide(s))
	case refusePutBack:
		err = fmt.Errorf("%s was put back, but the node may have newer data. %s",
			d.join(d.advised(s)), d.chooseSide(s))
	case refuseBehind:
		err = fmt.Errorf("%s lacks writes that %s has, as in a copy of a running node. %s",
			d.Data(), d.join(d.advised(s)), d.chooseSide(s))
	case refuseMixed:
		err = d.mixedError(d.mirrorAdvice(s) + restoreAgain)
	case refuseMixedWithSave:
		advice := d.loadAdvice(s)
		if s.stamped || s.record.lsn <= savedEarlier {
			advice = restoreAgain + ", or give up its writes since its last save. " + advice
		}
		err = d.mixedError(d.mirrorAdvice(s) + advice)
	case refuseMixedReplicated:
		err = d.mixedError(d.mirrorAdvice(s) +
			"Give the node an empty directory, which a peer or replctl restore fills")
	case refuseImportedElse:
		err = fmt.Errorf("with these directives Redis would load %s, but %s was imported, which "+
			"may have other data. %s", d.join(s.selectedName), s.record.Source, d.chooseSide(s))
	case refuseDataMissing:
		err = fmt.Errorf("%s is missing or empty, although a node has kept its data there: "+
			"put it back. %s", d.Data(), d.withoutData(s))
	case refuseReplicated:
		err = fmt.Errorf("this node gets its data from its cluster or archive, but %s is in the "+
			"way: %s, and start again.\nOnly if this is the first node and that is its data, "+
			"start it once without peers, token store and archive instead",
			d.join(s.files[0].Name), d.MoveAway())
	case refuseStrayBase:
		err = d.strayBaseError(s)
	case refuseStaleIncr:
		err = fmt.Errorf("%s was replaced, but %s still has commands for the former base, which "+
			"may include a mistake. To continue with the data of repld, remove %s, and %s.\n%s",
			d.join(s.listed[0]), s.listed[len(s.listed)-1], d.join(s.requests[0]), d.MoveAway(),
			d.loadAdvice(s))
	case refuseDeleted:
		err = d.deletedError(s)
	case refuseRequest:
		err = d.requestError(s)
	case refuseReplicatedRequest:
		err = fmt.Errorf("a load would separate this node from its peers, token store or archive: "+
			"remove %s, and %s.\n%s", d.join(s.requests[0]), d.MoveAway(), d.loadAdvice(s))
	case refuseRenamed:
		otherwise := d.loadAdvice(s)
		if d.Replicated {
			otherwise = "If this is a new node, " + d.MoveAway()
		}
		err = fmt.Errorf("%s may be a snapshot of the instance in %s, which may have newer "+
			"data. %s%s",
			d.join(d.DumpName), s.sibling, otherwise, d.renameAdvice(s.sibling))
	case refuseOnlyOther:
		err = fmt.Errorf("%s has only %s, which Redis would not load. To import it, start with "+
			"%s. %s", d.Path, s.otherName, otherFlag, startEmpty)
	case refuseIncompleteAOF:
		err = fmt.Errorf("%s has an AOF without %s. Put that back, or correct appendfilename. %s",
			d.Path, d.manifest(), startEmpty)
	case refuseNewerAOF:
		err = fmt.Errorf("%s has an AOF that is newer than the snapshot, but appendonly is no. "+
			"%sTo import the AOF, start with %s\nOnly if its writes are not wanted, move it away",
			d.Path, d.siblingAdvice(s), otherFlag)
	case refuseHiddenKeys:
		err = fmt.Errorf("%s has no keys, but %s is not empty. Move the unwanted snapshot or AOF "+
			"away. To import the latter file, also start with %s",
			d.join(s.selectedName), d.join(s.otherName), otherFlag)
	}
	return source, err
}

// deletedError names the steps for both reasons to delete a file: to erase the keys, or any other.
func (d Dir) deletedError(s survey) error {
	keep := "run: rm " + shellWord(d.recordPath())
	if s.anyFile {
		keep = d.MoveAway()
	}
	if f, _ := find(s.record.Files, s.deletedName); f.Size >= 0 { // see [Files.accept]
		keep = "put the file back, or " + keep
	}
	erase := "keep them at first, start the node, send FLUSHALL, and run replctl purge"
	if !d.Replicated {
		data := shellWord(d.Data())
		words := []string{data, shellWord(d.marker()), data + originalSuffix, data + replacedInfix + "*"}
		for _, f := range s.files {
			words = append(words, d.shellWords(f.Name))
		}
		erase = "run: rm -rf " + strings.Join(words, " ")
	}
	return fmt.Errorf("%s was deleted, but the node still has all keys in %s.\nTo keep them, %s\n"+
		"To erase them, %s", d.join(s.deletedName), d.Data(), keep, erase)
}

// requestError says why the requests select no file to load.
func (d Dir) requestError(s survey) error {
	request := d.join(s.requests[0])
	name := strings.TrimSuffix(s.requests[0], requestSuffix)
	_, exists := find(s.files, name)
	switch {
	case len(s.requests) > 1:
		return fmt.Errorf("%s and %s both request a load: remove one", request, s.requests[1])
	case s.requestedName != "":
		name = d.advised(s)
		return fmt.Errorf("%s is older than an hour: to keep the data of the node, remove it.\n"+
			"Only if you still want to load %s%s", request, name, d.offer(s, name, nil))
	case exists:
		return fmt.Errorf("%s requests a load, but the AOF exists in two forms: keep only one of "+
			"%s and %s", request, d.AOFName, d.manifest())
	case name == d.AOFName && s.hasAOF:
		name = d.manifest()
	case name == d.AOFName:
		name = "the AOF"
	}
	return fmt.Errorf("%s requests a load, but %s is missing: put it there.\n"+
		"To start without a load, remove the request", request, name)
}

const restoreAgain = "Restore that copy again, into an empty directory"

func (d Dir) mixedError(advice string) error {
	return fmt.Errorf("%s mixes older and newer files, because a copy was restored over it. %s",
		d.Data(), advice)
}

// mirrorAdvice comes first, because the other remedies would lose writes of a mirror.
func (d Dir) mirrorAdvice(s survey) string {
	if !s.layers.mayBeMirror() {
		return ""
	}
	command := "rm -f " + shellWord(d.Data()) + "/" + datadir.RedisSerialPrefix + "*"
	markers := d.manifestMarkers()
	for _, obsolete := range markers[:max(0, len(markers)-1)] {
		command += " " + shellWord(filepath.Join(d.Data(), obsolete))
	}
	return "Only if that was a newer copy of the same stopped node, as from rsync without " +
		"--delete, copy it again with that flag, or run: " + command + "\nOtherwise: "
}

func (d Dir) chooseSide(s survey) string {
	return fmt.Sprintf("%sTo continue with the data of repld, %s.\n%s",
		d.siblingAdvice(s), d.MoveAway(), d.loadAdvice(s))
}

// siblingAdvice comes first, because the other remedies would take the AOF of another Redis.
func (d Dir) siblingAdvice(s survey) string {
	if d.AppendOnly || !s.other {
		return ""
	}
	return "If the AOF belongs to another instance, only set another appendfilename for this one.\n"
}

func (d Dir) withoutData(s survey) string {
	switch {
	case !s.anyFile:
		return "To start without it, from a peer or empty, remove " + d.marker()
	case d.Replicated:
		return fmt.Sprintf("To get a copy from a peer or with replctl restore, remove %s and %s",
			d.marker(), d.MoveAway())
	}
	return fmt.Sprintf("%sTo start empty, remove %s and %s. %s",
		d.siblingAdvice(s), d.marker(), d.MoveAway(), d.loadAdvice(s))
}

// isDiskFull compares texts, because Pebble's fatal errors have only that of their cause.
func isDiskFull(err error) bool {
	return strings.Contains(err.Error(), syscall.ENOSPC.Error()) ||
		strings.Contains(err.Error(), syscall.EDQUOT.Error())
}

// explainLoad adds the next step to the error of a load beside the node's data.
func (d Dir) explainLoad(err error, request string) error {
	if isDiskFull(err) {
		err = fmt.Errorf("%w\nA load needs room for a second copy: move %s to another volume, and "+
			"start again", err, d.Data())
	}
	return fmt.Errorf("%w\nThe data of the node is unchanged. To continue with it, remove %s, and %s",
		err, d.join(request), d.MoveAway())
}

// Explain adds the step that loads the last save to an error of the node's recovery.
func (d Dir) Explain(recovery error) error {
	if isDiskFull(recovery) {
		return fmt.Errorf("%w\nFree up disk space, and start again", recovery)
	}
	for _, cause := range []error{syscall.EACCES, syscall.EPERM, syscall.EROFS, syscall.EMFILE} {
		if strings.Contains(recovery.Error(), cause.Error()) {
			return recovery
		}
	}
	s, err := d.survey()
	if err != nil || d.Replicated || !(s.selected || s.other) {
		return recovery
	}
	return fmt.Errorf("%w\nIf %s is damaged, as in a copy of a running node, you can give up "+
		"the writes since the last save. %s", recovery, d.Data(), d.loadAdvice(s))
}

// shellWord quotes a path if a shell would change it.
func shellWord(path string) string {
	if !strings.ContainsAny(path, " \t\n\"'`$&|;<>()*?[]{}\\!#") {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}
