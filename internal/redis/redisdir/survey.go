package redisdir

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
)

// survey is the facts of a directory, with what a refusal says about them.
type survey struct {
	facts
	files                   []file
	selectedName, otherName string // "" if there is no such file
	changedName             string
	record                  record
	recordErr               error
}

func (d Dir) manifest() string { return filepath.Join(d.AOFDirName, d.AOFName+".manifest") }

// survey changes nothing.
func (d Dir) survey() (s survey, err error) {
	if s.files, err = d.list(); err != nil {
		return s, err
	}
	d.selectFile(&s)
	s.replicated = d.Replicated
	if s.marked, err = durable.Exists(vfs.Default, d.marker()); err != nil {
		return s, err
	}
	if s.hasData, err = d.HasData(); err != nil || !s.hasData {
		return s, err
	}
	s.record, s.recordErr = readRecord(d.Data())
	s.recorded = s.recordErr == nil
	s.importedElse = s.record.Source != "" && s.record.Source != s.selectedName
	s.changedName, err = d.firstChanged(s.files, s.record)
	s.changed = s.changedName != ""
	return s, err
}

// selectFile sets the facts that follow from s.files.
func (d Dir) selectFile(s *survey) {
	first := func(names ...string) string {
		for _, name := range names {
			if slices.ContainsFunc(s.files, func(f file) bool { return f.Name == name }) {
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
	s.anyFile = len(s.files) > 0
	s.selected = s.selectedName != ""
	s.other = s.otherName != ""
}

// judge returns the path of the file to import, "" if the node may serve, or the refusal.
func (d Dir) judge(s survey) (source string, err error) {
	otherFlag := "--appendonly yes"
	if d.AppendOnly {
		otherFlag = "--appendonly no"
	}
	chooseSide := fmt.Sprintf("To continue with the data of repld, %s. To continue with the data "+
		"of Redis, without the writes to this node, move %s away and remove %s if it exists",
		d.MoveAway(), d.Data(), d.marker())
	startEmpty := "To start empty, " + d.MoveAway()
	switch decide(s.facts) {
	case serve:
	case importSelected:
		source = d.join(s.selectedName)
	case refuseUnrecorded:
		err = fmt.Errorf("nothing shows that %s was imported (%w). %s",
			d.join(s.files[0].Name), s.recordErr, chooseSide)
	case refuseChanged:
		err = fmt.Errorf("%s has changed since the import, so a Redis may have accepted "+
			"writes that this node lacks. %s", d.join(s.changedName), chooseSide)
	case refuseImportedElse:
		err = fmt.Errorf("with these directives Redis would load %s, but %s was imported, which "+
			"may have other data. %s", d.join(s.selectedName), s.record.Source, chooseSide)
	case refuseDataMissing:
		err = fmt.Errorf("%s is missing or empty, although the data of Redis was imported into "+
			"it: put it back. To start without it, from the files of Redis, from a peer or empty, "+
			"remove %s", d.Data(), d.marker())
	case refuseReplicated:
		err = fmt.Errorf("this node has peers, a token store or an archive, which may know newer "+
			"data than the files of Redis. To import, start once without them. Otherwise %s",
			d.MoveAway())
	case refuseOnlyOther:
		err = fmt.Errorf("%s has only %s, which Redis would not load. To import it, start with "+
			"%s. %s", d.Path, s.otherName, otherFlag, startEmpty)
	case refuseIncompleteAOF:
		err = fmt.Errorf("%s has an AOF without %s. Put that back, or correct appendfilename. %s",
			d.Path, d.manifest(), startEmpty)
	case refuseNewerAOF:
		err = fmt.Errorf("%s has an AOF that is newer than the snapshot, but appendonly is no. "+
			"To import the AOF, start with %s. To import the snapshot, move the AOF away. %s",
			d.Path, otherFlag, startEmpty)
	case refuseHiddenKeys:
		err = fmt.Errorf("%s has no keys, but %s is not empty. Move the unwanted snapshot or AOF "+
			"away. To import the latter file, also start with %s",
			d.join(s.selectedName), d.join(s.otherName), otherFlag)
	}
	return source, err
}
