package redisdir

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"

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
	if s.extended = d.listsOnly(s.record.Files, base); !s.extended {
		return
	}
	isOfRedis := func(name string) bool { return name == d.manifest() || name == d.firstIncr() }
	s.changedNames = slices.DeleteFunc(s.changedNames, isOfRedis)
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
