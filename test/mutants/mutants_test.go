package mutants

import (
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func root(t *testing.T) string {
	t.Helper()
	_, file, _, ok := runtime.Caller(0)
	if !ok || !filepath.IsAbs(file) { // with -trimpath
		dir, err := os.Getwd()
		if err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, "..", "..")
	}
	return filepath.Join(filepath.Dir(file), "..", "..")
}

// testNames returns the names of the tests in a package.
func testNames(t *testing.T, dir string) (names []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		src, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range regexp.MustCompile(`(?m)^func (Test\w+)`).FindAllSubmatch(src, -1) {
			names = append(names, string(found[1]))
		}
	}
	return names
}

// TestFit checks that every mutant applies to the current code, yields valid Go and names tests
// that exist.
func TestFit(t *testing.T) {
	names := map[string]bool{}
	tests := map[string][]string{} // by package
	for _, m := range List() {
		if names[m.Name] || len(m.Layers) == 0 {
			t.Errorf("%s is there twice, or it has no test layer", m.Name)
		}
		names[m.Name] = true
		for _, l := range m.Layers {
			top, _, _ := strings.Cut(l.Run, "/")
			run := regexp.MustCompile(top)
			if tests[l.Package] == nil {
				tests[l.Package] = testNames(t, filepath.Join(root(t), l.Package))
			}
			if !slices.ContainsFunc(tests[l.Package], run.MatchString) {
				t.Errorf("%s: no test %q in %s", m.Name, l.Run, l.Package)
			}
		}
		src, err := m.Apply(root(t))
		if err != nil {
			t.Error(err)
			continue
		}
		if _, err := parser.ParseFile(token.NewFileSet(), m.File, src, parser.SkipObjectResolution); err != nil {
			t.Errorf("%s: %v", m.Name, err)
		}
	}
	if len(names) < 40 {
		t.Errorf("%d mutants, there should be 40 at least", len(names))
	}
}

// TestScore checks that the table keeps the rows of mutants that were not run, and counts all
// mutants.
func TestScore(t *testing.T) {
	path := filepath.Join(t.TempDir(), "doc.md")
	if err := os.WriteFile(path, []byte("head\n"+beginMark+"\n"+endMark+"\ntail\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	all := List()
	for i, o := range []Outcome{{Mutant: all[0], By: "x", How: "TestX"}, {Mutant: all[1], Tried: []string{"x: its tests pass"}}, {Mutant: all[1], By: "y", How: "TestY|z"}} {
		s, err := ReadScore(path)
		if err != nil {
			t.Fatal(err)
		}
		s.Set(o)
		if err := s.Write(path); err != nil {
			t.Fatal(err)
		}
		caught, total, _, _ := s.Count()
		if want := []int{1, 1, 2}[i]; caught != want || total != len(all) || s.Caught(all[1].Name) != (i == 2) {
			t.Errorf("after %d: %d of %d caught", i+1, caught, total)
		}
	}
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if text := string(b); !strings.HasPrefix(text, "head\n") || !strings.HasSuffix(text, "\ntail\n") || strings.Count(text, "\n| ") != len(all)+1 {
		t.Error(text)
	}
}
