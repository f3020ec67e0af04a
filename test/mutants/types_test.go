//go:build integration

package mutants

import (
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestMutantsTypeCheck finds a mutant whose replacement no longer compiles, for example after a
// rename, without building it.
func TestMutantsTypeCheck(t *testing.T) {
	files := token.NewFileSet()
	config := types.Config{Importer: compiledImports(t, files)}
	parse := func(path string, source any) *ast.File {
		f, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	parsed := map[string]*ast.File{}
	for _, m := range List() {
		changed, err := m.Apply(root(t))
		if err != nil {
			t.Errorf("%s: %v", m.Name, err)
			continue
		}
		dir, name := filepath.Split(filepath.Join(root(t), m.File))
		pkg, err := build.ImportDir(dir, 0)
		if err != nil || !slices.Contains(pkg.GoFiles, name) {
			t.Fatalf("%s: %s is not part of the build: %v", m.Name, m.File, err)
		}
		syntax := []*ast.File{parse(m.File, changed)}
		for _, other := range pkg.GoFiles {
			if parsed[dir+other] == nil {
				parsed[dir+other] = parse(dir+other, nil)
			}
			if other != name {
				syntax = append(syntax, parsed[dir+other])
			}
		}
		if _, err := config.Check(pkg.Name, files, syntax, nil); err != nil {
			t.Errorf("%s: %v", m.Name, err)
		}
	}
}

// compiledImports returns an importer for the dependencies of all mutated packages.
func compiledImports(t *testing.T, files *token.FileSet) types.Importer {
	args := []string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, m := range List() {
		args = append(args, "repld/"+filepath.Dir(m.File))
	}
	list := exec.Command("go", args...)
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	return importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
}
