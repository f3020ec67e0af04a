package setup

import (
	"errors"
	"os"
	"path/filepath"
)

// files maps the paths of files within a folder to their contents.
type files map[string][]byte

// readFiles reads the files in dir, without those in its subfolders.
func readFiles(dir string) (files, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	f := files{}
	for _, e := range entries {
		if e.IsDir() {
			continue
		}
		if f[e.Name()], err = os.ReadFile(filepath.Join(dir, e.Name())); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// writeTo creates dir with the files in f, which only the owner can read.
func (f files) writeTo(dir string) error {
	// Renamed later, so that dir appears atomically.
	partial := filepath.Join(filepath.Dir(dir), ".partial-"+filepath.Base(dir))
	if err := errors.Join(os.RemoveAll(partial), os.MkdirAll(partial, 0o700)); err != nil {
		return err
	}
	for name, content := range f {
		path := filepath.Join(partial, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
			return err
		}
	}
	return os.Rename(partial, dir)
}
