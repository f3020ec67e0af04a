package redisdir

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	manifestSuffix  = ".manifest"
	firstIncrSuffix = ".1.incr.aof"
)

// aofPrefix identifies a multi-part AOF. The names of its parts begin with it.
func (d Dir) aofPrefix() string { return filepath.Join(d.AOFDirName, d.AOFName) }

func (d Dir) manifest() string { return d.aofPrefix() + manifestSuffix }

// firstIncr is the part that Redis adds to a manifest without an incremental one. It keeps the
// content of an existing file, and replays that at its next start. Each rewrite therefore leaves an
// empty one, which also replaces a stale one wherever the directory is copied to.
func (d Dir) firstIncr() string { return d.aofPrefix() + firstIncrSuffix }

// aofParts returns the files in the directory of the AOF, except for those of other instances.
func (d Dir) aofParts() (names []string, err error) {
	entries, err := os.ReadDir(d.join(d.AOFDirName))
	if err != nil && !d.isAbsent(d.AOFDirName) {
		return nil, err
	}
	others := d.otherAOFs()
	// Otherwise another manifest may mean that appendfilename is wrong.
	hasData, _ := d.HasData() // the survey reports an error
	mayShare := !d.AppendOnly || hasData
	for _, e := range entries {
		name := filepath.Join(d.AOFDirName, e.Name())
		if prefix, ok := strings.CutSuffix(name, manifestSuffix); ok && mayShare {
			others = append(others, prefix)
		}
		if !e.IsDir() && !strings.HasSuffix(name, tempSuffix) {
			names = append(names, name)
		}
	}
	manifest, err := os.ReadFile(d.join(d.manifest()))
	return slices.DeleteFunc(names, func(name string) bool {
		if _, isPart := partNumber(name, d.aofPrefix()); err == nil { // Redis reads no other file
			return !isPart && !strings.Contains(string(manifest), "file "+manifestWord(name)+" ")
		}
		return slices.ContainsFunc(others, func(prefix string) bool {
			_, isPart := partNumber(name, prefix)
			return isPart && prefix != d.aofPrefix()
		})
	}), nil
}

// partNumber returns the sequence number of a part of the AOF prefix. That of the manifest is 0.
func partNumber(name, prefix string) (number int, isPart bool) {
	rest, ok := strings.CutPrefix(name, prefix+".")
	digits, kind, _ := strings.Cut(rest, ".")
	number, err := strconv.Atoi(digits)
	if ok && err == nil && slices.Contains([]string{"base.rdb", "base.aof", "incr.aof"}, kind) {
		return number, true
	}
	return 0, name == prefix+manifestSuffix
}

// aofPlan says how a save becomes the AOF.
type aofPlan struct {
	base     string   // the file that gets the snapshot, and later the appends
	manifest string   // its new text; "" if it stays as it is
	incr     string   // [Dir.firstIncr] if that has to be emptied or created
	obsolete []string // removed last
}

// planAOF replaces the AOF by one rename: that of the base if there is no other part, and otherwise
// that of the manifest.
func (d Dir) planAOF(s survey) aofPlan {
	if s.selectedName == d.AOFName { // Redis before 7.0 reads no other form
		return aofPlan{base: d.AOFName}
	}
	var parts []string
	last := 0
	for _, f := range s.files {
		number, isPart := partNumber(f.Name, d.aofPrefix())
		if isPart && f.Name != d.manifest() && f.Name != d.firstIncr() {
			parts = append(parts, f.Name)
			last = max(last, number)
		}
	}
	p := d.numberedAOF(last)
	text, _ := os.ReadFile(d.join(d.manifest())) // without it, there is a new manifest
	if s.record.lsn != notSaved && string(text) == p.manifest && len(parts) == 1 {
		p.manifest = ""
	} else {
		p = d.numberedAOF(last + 1)
		p.obsolete = parts
	}
	// An imported one must not remain a link to its kept original.
	incr, found := find(s.files, d.firstIncr())
	if !found || incr.Size > 0 || s.record.lsn == notSaved {
		p.incr = d.firstIncr()
	}
	return p
}

// numberedAOF lists no incremental part, because Redis accepts a torn write only in the last one.
func (d Dir) numberedAOF(number int) aofPlan {
	base := fmt.Sprintf("%s.%d.base.aof", d.aofPrefix(), number)
	manifest := fmt.Sprintf("file %s seq %d type b\n", manifestWord(base), number)
	return aofPlan{base: base, manifest: manifest}
}

func manifestWord(part string) string {
	name := filepath.Base(part)
	if strings.ContainsAny(name, " \t\"'") {
		return strconv.Quote(name)
	}
	return name
}
