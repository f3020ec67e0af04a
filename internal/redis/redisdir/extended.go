package redisdir

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"repld/internal/redis/aof"
)

// findExtended sets the facts for a manifest to which Redis has added [Dir.firstIncr], as it does
// at its start. Neither file then counts as changed.
func (d Dir) findExtended(s *survey) {
	if !slices.Contains(s.changedNames, d.manifest()) {
		return
	}
	text, _ := os.ReadFile(d.join(d.manifest())) // after an error, it remains changed
	parts, _ := aof.ParseManifest(string(text))
	if len(parts) != 2 || parts[1] != filepath.Base(d.firstIncr()) {
		return
	}
	base := filepath.Join(d.AOFDirName, parts[0])
	s.extended = d.listsOnly(s.record.Files, base) || d.hasOnlyPart(s.record.Files, base)
	if !s.extended {
		return
	}
	s.changedNames = slices.DeleteFunc(s.changedNames, d.isSetByRedisStart)
	incr, found := find(s.files, d.firstIncr())
	if s.emptyIncr = found && incr.Size == 0; !s.emptyIncr {
		return
	}
	for i, f := range s.files {
		switch f.Name {
		case d.manifest():
			s.files[i].SHA256 = hashText(string(text))
		case d.firstIncr():
			s.files[i].SHA256 = hashText("")
		}
	}
}

func (d Dir) isSetByRedisStart(name string) bool {
	return name == d.manifest() || name == d.firstIncr()
}

// isOnlyExtended reports whether the files still have the data of the record, so that its LSN
// holds. A rewrite would drop the added part from the manifest, while Redis may have it open.
func (d Dir) isOnlyExtended(s survey) bool {
	others := func(files []file) []file {
		return slices.DeleteFunc(slices.Clone(files), func(f file) bool {
			return d.isSetByRedisStart(f.Name)
		})
	}
	return s.emptyIncr && slices.EqualFunc(others(s.files), others(s.record.Files), file.hasContentOf)
}

// hasOnlyPart reports whether no other part in files has data. It holds for an extended manifest
// that was recorded, and which Redis 8 changes again when it stops.
func (d Dir) hasOnlyPart(files []file, base string) bool {
	_, hasBase := find(files, base)
	_, hasManifest := find(files, d.manifest())
	return hasBase && hasManifest && !slices.ContainsFunc(files, func(f file) bool {
		return filepath.Dir(f.Name) == filepath.Dir(base) && f.Size > 0 &&
			f.Name != base && f.Name != d.manifest()
	})
}

// UnlistedPart returns the path of the first incremental part if that has data which a load of
// source leaves out, and otherwise "". A Redis that has run during a rewrite still writes there.
func UnlistedPart(source string) string {
	prefix, isManifest := strings.CutSuffix(source, manifestSuffix)
	part := prefix + firstIncrSuffix
	info, err := os.Stat(part)
	if !isManifest || err != nil || info.Size() == 0 {
		return ""
	}
	text, err := os.ReadFile(source)
	if err != nil || strings.Contains(string(text), "file "+manifestWord(part)+" ") {
		return ""
	}
	return part
}

// listsOnly reports whether files has the manifest of a rewrite with that base.
func (d Dir) listsOnly(files []file, base string) bool {
	number, _ := partNumber(base, d.aofPrefix())
	p := d.numberedAOF(number)
	return p.base == base && slices.ContainsFunc(files, func(f file) bool {
		return f.Name == d.manifest() && f.SHA256 == hashText(p.manifest)
	})
}

func hashText(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}
