package redisdir

import (
	"cmp"
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/redis/rdb"
)

// survey is the facts of a directory, with what a refusal says about them.
type survey struct {
	facts
	files                   []file
	selectedName, otherName string // "" if there is no such file
	aofName                 string // the manifest or the single file; "" if both are missing
	record                  record
	recordErr               error
	requests                []string // the names of the operator's requests
	requestedName           string   // the file that a single one asks for
	sibling                 string   // the data directory of facts.ofSibling
	layers                  layers
	grownFrom               file // the entry of facts.grown

	listed      []string // see [Dir.readListed]
	manifest    string
	relisted    bool     // see [Dir.excuseManifest]
	strayNames  []string // of facts.strayBase
	deletedName string   // of facts.deleted
	keepsIncr   bool     // facts.staleIncr, whether or not there is a request

	changedNames   []string // their content is not in the record
	rewrittenNames []string // they have the recorded content in another file
	touchedNames   []string // they may have been overwritten in place, as by cp -p
	inodesDiffer   bool
	stamped        bool // the node has stopped with records that the files lack
}

// requestSuffix turns dbfilename or appendfilename into the name of a request to load that file.
const requestSuffix = ".load"

// survey changes nothing.
func (d Dir) survey() (s survey, err error) {
	if s.files, err = d.list(); err != nil {
		return s, err
	}
	d.selectFile(&s)
	if !slices.Contains(d.otherAOFs(), d.aofPrefix()) {
		s.listed, s.manifest = d.readListed()
	}
	s.replicated = d.Replicated
	if d.Replicated && len(s.files) == 1 {
		s.onlyEmpty, _ = d.peekDump()
	}
	if s.marked, err = durable.Exists(vfs.Default, d.marker()); err != nil {
		return s, err
	}
	if s.hasData, err = d.HasData(); err != nil || !s.hasData {
		s.sibling = d.siblingThatSaved(s.files)
		s.ofSibling = s.sibling != ""
		d.findRestoredBase(&s)
		return s, err
	}
	s.record, s.recordErr = d.readRecord()
	s.recorded = s.recordErr == nil
	if former, renamed := d.formerDump(s.record); renamed && s.record.Source == former.Name {
		s.record.Source = d.DumpName
	}
	s.importedElse = s.record.Source != "" && s.record.Source != s.selectedName
	s.deletedName = d.findDeleted(s)
	s.deleted = s.deletedName != ""
	err = d.compare(&s)
	s.damaged = d.isDamaged(s)
	s.changed = len(s.changedNames) > 0 && !s.damaged
	if s.grown && !s.ownTail {
		s.changedNames = append(s.changedNames, s.grownFrom.Name) // for the advice, and for saves
	}
	d.findRestoredBase(&s)
	s.restoredSave = s.restoredSave &&
		!slices.Contains(s.changedNames, cmp.Or(s.selectedName, s.otherName))
	differing := slices.Concat(s.rewrittenNames, s.touchedNames)
	s.putBack = len(differing) > 0
	if len(s.changedNames) > 0 {
		differing = s.changedNames
	}
	s.dumpDiffers = slices.Contains(differing, d.DumpName)
	s.aofDiffers = slices.ContainsFunc(differing, d.isOfAOF)
	return s, err
}

// findDeleted returns a recorded file without which Redis would start empty, or "".
// It prefers the one that Redis would load, because a save may write the other again.
func (d Dir) findDeleted(s survey) (other string) {
	if s.selected {
		return ""
	}
	for _, f := range s.record.Files {
		isLoaded := f.Name == d.DumpName || f.Name == d.manifest() || f.Name == d.AOFName
		switch {
		case !isLoaded || !d.isAbsent(f.Name) || d.isUnpublished(f):
		case d.isOfAOF(f.Name) == d.AppendOnly:
			return f.Name
		case !s.anyFile:
			other = cmp.Or(other, f.Name)
		}
	}
	return other
}

// deletedEntry stands for the deleted file in the record. No file has its content.
func (s survey) deletedEntry() file { return file{Name: s.deletedName, Size: -1} }

// isUnpublished reports whether f belongs to an unfinished save, which records its files before it
// gives them their names.
func (d Dir) isUnpublished(f file) bool {
	sum, err := d.hash(tempName(f.Name))
	return err == nil && sum == f.SHA256
}

func (d Dir) isOfAOF(name string) bool { return name != d.DumpName }

// maxEmptyDump is more than the header of any snapshot.
const maxEmptyDump = 64 << 10

// peekDump reads the snapshot up to its first key.
func (d Dir) peekDump() (empty, byRepld bool) {
	in, err := os.Open(d.join(d.DumpName))
	if err != nil {
		return false, false
	}
	defer in.Close()
	dump, err := rdb.Open(io.LimitReader(in, maxEmptyDump))
	if err != nil {
		return false, false
	}
	err = dump.EachOfDataset(func(*rdb.Part) error { return errors.New("data") })
	return err == nil, dump.ByRepld
}

// selectFile sets the facts that follow from s.files.
func (d Dir) selectFile(s *survey) {
	first := func(names ...string) string {
		for _, name := range names {
			if _, found := find(s.files, name); found {
				return name
			}
		}
		return ""
	}
	dump, aof := first(d.DumpName), first(d.manifest(), d.AOFName)
	switch {
	case !d.AppendOnly:
		s.selectedName, s.otherName = dump, aof
		s.newerAOF = dump != "" && s.files[0].Modified < newest(s.files)
	case aof != "" || len(s.files) == 1: // the snapshot is no substitute for a damaged AOF
		s.selectedName, s.otherName = aof, dump
	}
	s.aofName = aof
	s.appendOnly = d.AppendOnly
	s.anyFile = len(s.files) > 0
	s.hasDump = dump != ""
	s.hasAOF = slices.ContainsFunc(s.files, func(f file) bool { return d.isOfAOF(f.Name) })
	s.selected = s.selectedName != ""
	s.other = s.otherName != ""
	s.requests = d.requests()
	s.requested = len(s.requests) > 0
	if aof == first(d.AOFName, d.manifest()) { // otherwise either form may be meant
		s.requestedName = aof
	}
	s.requestsDump = slices.Contains(s.requests, d.DumpName+requestSuffix)
	if s.requestsDump {
		s.requestedName = dump
	}
	s.loadable = len(s.requests) == 1 && s.requestedName != "" && !d.hasExpired(s.requests[0])
}

func (d Dir) requests() (names []string) {
	if name := d.DumpName + requestSuffix; !d.isAbsent(name) {
		names = append(names, name)
	}
	name := d.AOFName + requestSuffix
	if d.isAbsent(name) || slices.Contains(d.otherAOFs(), d.aofPrefix()) {
		return names
	}
	if d.mayRequestAOF() {
		names = append(names, name)
	}
	return names
}

// hasExpired keeps a forgotten request from replacing the data at some later restart.
func (d Dir) hasExpired(request string) bool {
	info, err := os.Stat(d.join(request))
	return err != nil || time.Since(info.ModTime()) > time.Hour
}

// mayRequestAOF is false if the request could be meant for another instance.
func (d Dir) mayRequestAOF() bool { return d.AppendOnly || len(d.owners()) < 2 }
