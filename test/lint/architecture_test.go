package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestArchitectureReferences checks that the functions in the write and promotion walkthroughs of
// docs/architecture.md exist in the named files.
func TestArchitectureReferences(t *testing.T) {
	text, err := os.ReadFile(root + "/docs/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	design, err := os.ReadFile(root + "/internal/redis/DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	steps := regexp.MustCompile("(?m)^\\| \\d+\\. .* \\| `([^`]+)` \\| `([^`]+)` \\|$").FindAllStringSubmatch(string(text)+string(design), -1)
	if len(steps) < 20 {
		t.Fatalf("%d steps", len(steps))
	}
	for _, step := range steps {
		declared := "func " + step[1] + "("
		if receiver, method, ok := strings.Cut(step[1], "."); ok {
			declared = receiver + ") " + method + "("
		}
		code, err := os.ReadFile(filepath.Join(root, step[2]))
		if err != nil || !strings.Contains(string(code), declared) {
			t.Errorf("%s is not in %s (%v)", step[1], step[2], err)
		}
	}
}

// TestDesignPagesNameExistingPaths checks the source files and packages that the architecture and
// the design notes name.
func TestDesignPagesNameExistingPaths(t *testing.T) {
	sourcePath := regexp.MustCompile("`((?:cmd|client|failover|internal|replicate|snapshot|test|tools|wal)/[\\w./-]*\\w)`")
	for _, page := range filesNamed(t, "architecture.md", "DESIGN.md") {
		for _, match := range sourcePath.FindAllStringSubmatch(source(t, page), -1) {
			if err := checkTarget(repository, match[1], ""); err != nil {
				t.Errorf("%s: %v", page, err)
			}
		}
	}
}

func TestArchitectureLinksEveryDesignNote(t *testing.T) {
	architecture := source(t, "docs/architecture.md")
	for _, note := range filesNamed(t, "DESIGN.md") {
		if !strings.Contains(architecture, "](../"+note+") |") {
			t.Errorf("the table of design notes in docs/architecture.md lacks %s", note)
		}
	}
}

func TestArchitectureListsPackagesByJob(t *testing.T) {
	architecture := source(t, "docs/architecture.md")
	for _, parent := range []string{"internal/redis", "internal/operate"} {
		entries, err := os.ReadDir(filepath.Join(root, parent))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			if e.IsDir() && !strings.Contains(architecture, "`"+e.Name()+"`") {
				t.Errorf("docs/architecture.md does not give the job of %s/%s", parent, e.Name())
			}
		}
	}
}
