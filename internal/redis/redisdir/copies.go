package redisdir

import (
	"os"
	"strings"
	"time"
)

// CopiesBefore lists what may have data from before a time: the files of Redis that were last
// written then, and all that imports and requested loads have kept.
func (d Dir) CopiesBefore(t time.Time) (paths []string, _ error) {
	files, err := d.list()
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		if time.Unix(0, f.Modified).Before(t) {
			paths = append(paths, d.join(f.Name))
		}
	}
	entries, err := os.ReadDir(d.Path)
	for _, e := range entries {
		path := d.join(e.Name())
		kept := path == d.Data()+originalSuffix || strings.HasPrefix(path, d.Data()+replacedInfix)
		unfinished := path == d.staging() || e.Name() == d.DumpName+requestSuffix
		if kept || unfinished {
			paths = append(paths, path)
		}
	}
	return paths, err
}

// These follow the name of the data directory; see the package comment.
const (
	originalSuffix = ".original"
	replacedInfix  = ".replaced-"
)
