package redisconf

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

const maxSymlinks = 40

// Input keeps the text that a process can read only once, so that a reload finds it again.
type Input struct {
	Stdin []byte // nil unless [ReadsStdin] is true

	mu    sync.Mutex
	pipes map[string][]byte // by path
}

// ReadFile returns the current text of a regular file, and the first text of anything else.
func (in *Input) ReadFile(path string) ([]byte, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	info, err := os.Stat(path)
	if err == nil && info.Mode().IsRegular() {
		return os.ReadFile(path)
	}
	if text, ok := in.pipes[path]; ok {
		return text, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if in.pipes == nil {
		in.pipes = map[string][]byte{}
	}
	in.pipes[path] = text
	return text, nil
}

// glob is [filepath.Glob], but it also finds the pipes that were deleted after they were read.
func (in *Input) glob(pattern string) ([]string, error) {
	paths, err := filepath.Glob(pattern)
	in.mu.Lock()
	defer in.mu.Unlock()
	for path := range in.pipes {
		// Glob reports a malformed pattern.
		matches, _ := filepath.Match(filepath.Clean(pattern), path)
		if matches && !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}
	slices.SortFunc(paths, func(a, b string) int { // by directory, like Glob
		return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/"))
	})
	return paths, err
}

// CanReadAgain reports whether another process would find the same text at path.
func CanReadAgain(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return path == os.DevNull
	}
	for range maxSymlinks {
		if path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") ||
			strings.HasPrefix(path, "/proc/self/") {
			return false
		}
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		path = inDir(filepath.Dir(path), target)
	}
	return true
}
