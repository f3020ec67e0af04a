package lint

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/mod/zip"
)

// treeFile is a [zip.File] with this path below the repository's root.
type treeFile string

func (f treeFile) Path() string                 { return string(f) }
func (f treeFile) Lstat() (fs.FileInfo, error)  { return os.Lstat(filepath.Join(root, f.Path())) }
func (f treeFile) Open() (io.ReadCloser, error) { return os.Open(filepath.Join(root, f.Path())) }

// Go packs a module when it downloads it. It refuses file names that Windows reserves, such as nul,
// and names that differ only in case, which are one file on macOS.
func TestGoCanPackTheModule(t *testing.T) {
	untracked := []string{".git", ".bench", ".torture", "bin", "node_modules", "repld-dev"}
	var files []zip.File
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case !d.IsDir():
			files = append(files, treeFile(path))
		case slices.Contains(untracked, d.Name()):
			return fs.SkipDir
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := zip.CheckFiles(files); err != nil {
		t.Fatal(err)
	}
}

// Windows cannot sync a directory, or any other file that is open only for reading.
func TestNothingSyncsWhatItOpenedForReading(t *testing.T) {
	open := regexp.MustCompile(`(\w+), \w+ :?= [\w.]+\.Open\(`)
	walk(t, func(path string) {
		if strings.HasSuffix(path, "_test.go") || slices.Contains(nonProduct, strings.Split(path, "/")[0]) {
			return
		}
		for function := range strings.SplitSeq(source(t, path), "\nfunc ") {
			if !strings.Contains(function, ".Sync()") {
				continue
			}
			for _, m := range open.FindAllStringSubmatch(function, -1) {
				if regexp.MustCompile(`\b` + m[1] + `\.Sync\(\)`).MatchString(function) {
					t.Errorf("%s syncs %s, which fails on Windows: use durable.SyncDir", path, m[1])
				}
			}
		}
	})
}

// Before version 4.3, make takes a # inside a function call for a comment. macOS has version 3.81.
func TestOldMakeCanReadTheMakefile(t *testing.T) {
	hashInCall := regexp.MustCompile(`(?m)^\w.*\$\(shell [^)\n]*#.*`)
	for _, path := range []string{"Makefile", "deploy/targets.mk"} {
		if line := hashInCall.FindString(source(t, path)); line != "" {
			t.Errorf("%s: write $(HASH) for # in %s", path, line)
		}
	}
}
