package purge

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"repld/internal/base/datadir"
	"repld/internal/operate/admin"
)

// listCopies reports the files of this node that a purge does not erase. Those of Redis count if
// they were written before saved, or if that is zero.
func (s *step) listCopies(saved time.Time) error {
	dir := filepath.Clean(s.o.Dir)
	errs := []error{s.listEntries(s.o.Store.Path(""), datadir.OfGroup), s.listDataDir(dir)}
	if filepath.Base(dir) == datadir.GroupDirPrefix+s.o.Group {
		errs = append(errs, s.listDataDir(filepath.Dir(dir)))
	}
	redisDir, paths, err := s.host.RedisCopies(cmp.Or(saved, time.Now().AddDate(100, 0, 0)))
	if redisDir != "" {
		s.addUnexamined("any other file in " + redisDir)
	}
	for _, path := range paths {
		s.addCopy(path, "earlier data in the directory of Redis")
	}
	return errors.Join(append(errs, err)...)
}

// listDataDir covers a data directory, and what restores and the manual's procedures have moved
// beside it.
func (s *step) listDataDir(dir string) error {
	beside, err := s.o.FS.List(filepath.Dir(dir))
	if err != nil { // the parent need not be readable
		s.addUnexamined(dir + "." + datadir.AsidePrefix + "*")
	}
	for _, name := range beside {
		path := filepath.Join(filepath.Dir(dir), name)
		switch suffix, isBeside := strings.CutPrefix(name, filepath.Base(dir)+"."); {
		case !isBeside:
		case strings.HasPrefix(suffix, datadir.AsidePrefix):
			s.addCopy(path, "the data that a restore has replaced")
		case !s.hasData(path):
		case suffix == "old": // only its name says that no node is using it
			what := describeCopy(s.o.Node, path, "probably a former data directory")
			s.out.Remains = append(s.out.Remains,
				s.untilNextPurge(what, "once you have made sure that no node uses it, and deleted it"))
		default:
			s.addUnexamined(path)
		}
	}
	return s.listEntries(dir, datadir.OfNode, datadir.OfShards)
}

// listEntries reports each entry of a directory by its [datadir.Erasure].
func (s *step) listEntries(dir string, levels ...datadir.Level) error {
	names, err := s.o.FS.List(dir)
	slices.Sort(names)
	for _, name := range names {
		path := filepath.Join(dir, name)
		e, known := datadir.Lookup(name, levels...)
		switch {
		case !known && strings.HasSuffix(name, ".new"):
		case !known || e.Purge == datadir.Foreign:
			if s.hasData(path) {
				s.addUnexamined(path)
			}
		case e.Purge == datadir.InUse && s.hasData(path):
			what := describeCopy(s.o.Node, path, e.Purpose)
			s.out.Remains = append(s.out.Remains, s.untilNextPurge(what, "once the node has removed it"))
		case e.Purge == datadir.Listed:
			for _, path := range s.copiesIn(path) {
				s.addCopy(path, e.Purpose)
			}
		}
	}
	return err
}

// copiesIn returns what an operator can delete of an entry. The directory of a removed shard has to
// stay, because it records that the shard has left.
func (s *step) copiesIn(path string) []string {
	paths := []string{path}
	switch filepath.Base(path) {
	case datadir.Diverged:
		return s.children(paths)
	case datadir.Removed, datadir.Replaced:
		return s.children(s.children(paths))
	}
	return paths
}

// children replaces each directory that can be read with its entries.
func (s *step) children(dirs []string) (paths []string) {
	for _, dir := range dirs {
		names, err := s.o.FS.List(dir)
		if err != nil {
			paths = append(paths, dir)
		}
		for _, name := range slices.Sorted(slices.Values(names)) {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}

// hasData reports whether a tree has a file that is not empty, or cannot be read.
func (s *step) hasData(path string) bool {
	info, err := s.o.FS.Stat(path)
	if err == nil && !info.IsDir() {
		return info.Size() > 0
	}
	var names []string
	if err == nil {
		names, err = s.o.FS.List(path)
	}
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return slices.ContainsFunc(names, func(name string) bool { return s.hasData(filepath.Join(path, name)) })
}

func describeCopy(node, path, purpose string) string {
	purpose, _, _ = strings.Cut(purpose, " (R") // the number of a rule
	return path + " on " + node + ": " + strings.ToLower(purpose[:1]) + purpose[1:]
}

func (s *step) addCopy(path, purpose string) {
	if !s.hasData(path) {
		return
	}
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	s.out.Remains = append(s.out.Remains, admin.Remnant{
		Node:    s.o.Node,
		What:    describeCopy(s.o.Node, path, purpose),
		When:    "if no salvage, restore or transfer needs it",
		Command: []string{"rm", "-rf", path},
	})
}

func (s *step) addUnexamined(path string) {
	s.out.Notes = append(s.out.Notes, path+" on "+s.o.Node+" is not examined")
}
