package lint

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	fencedBlock   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan      = regexp.MustCompile("`[^`]*`")
	relativeLink  = regexp.MustCompile(`\]\(([^):]+)\)`)
	markdownTitle = regexp.MustCompile(`(?m)^#+ (.*)`)
	notInAnchor   = regexp.MustCompile(`[^\pL\pN_\- ]`)
	citedPage     = regexp.MustCompile(`\b(docs/[a-z/-]+|([a-z]+/)+(DESIGN|FAULTS))\.md`)
)

// repository holds the files of the repository, by their paths from its root.
var repository = os.DirFS(root)

// TestManualLinks checks the relative links of every Markdown file in the repository.
func TestManualLinks(t *testing.T) {
	for _, page := range filesNamed(t, "*.md") {
		for _, err := range brokenLinks(repository, page, source(t, page)) {
			t.Errorf("%s: %v", page, err)
		}
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	files := fstest.MapFS{
		"guide/a.md": {Data: []byte("# Own\n")},
		"b.md":       {Data: []byte("# The `init` command's files\r\n## Twice\n## Twice\n```sh\n# comment\n```\n")},
	}
	for text, want := range map[string]int{
		"[x](../b.md#the-init-commands-files)":  0,
		"[x](#own) [x](../guide/)":              0,
		"[x](https://example.com/c.md)":         0,
		"`f[1](x)`\n   ```\n   f[1](x)\n   ```": 0,
		"[`x`](b.md) [x](../../b.md)":           2,
		"[x](#other) [x](../b.md#comment)":      2,
		"[x](../b.md#twice)":                    1,
	} {
		if got := brokenLinks(files, "guide/a.md", text); len(got) != want {
			t.Errorf("%q: got %v, want %d errors", text, got, want)
		}
	}
}

// TestCitedPagesExist checks the pages that comments, messages and deployment files name.
func TestCitedPagesExist(t *testing.T) {
	for _, file := range filesNamed(t, "*.go", "*.yml", "*.yaml", "*.tpl", "*.service", "*.mk", "Makefile") {
		if strings.Contains(file, "/testdata/") {
			continue // it may be a file of an older release
		}
		for line := range strings.Lines(source(t, file)) {
			if !strings.Contains(line, ".md") {
				continue
			}
			for _, page := range citedPage.FindAllString(strings.ReplaceAll(line, packagedManual, ""), -1) {
				if err := checkTarget(repository, page, ""); err != nil {
					t.Errorf("%s: %v", file, err)
				}
			}
		}
	}
}

// brokenLinks returns an error for each relative link in the text of a page that leads nowhere.
func brokenLinks(files fs.FS, page, text string) (errs []error) {
	text = codeSpan.ReplaceAllString(prose(text), "")
	for _, link := range relativeLink.FindAllStringSubmatch(text, -1) {
		file, anchor, _ := strings.Cut(link[1], "#")
		target := page
		if file != "" {
			target = path.Join(path.Dir(page), file)
		}
		if err := checkTarget(files, target, anchor); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

// checkTarget checks that a file exists and, unless anchor is empty, has exactly one such heading.
// Of several equal headings, as in the changelog, a link would reach only the first.
func checkTarget(files fs.FS, file, anchor string) error {
	if anchor == "" {
		_, err := fs.Stat(files, file)
		return err
	}
	text, err := fs.ReadFile(files, file)
	if err != nil {
		return err
	}
	n := 0
	for _, title := range markdownTitle.FindAllStringSubmatch(prose(string(text)), -1) {
		if anchorOf(title[1]) == anchor {
			n++
		}
	}
	if n != 1 {
		return fmt.Errorf("%s#%s matches %d headings, want 1", file, anchor, n)
	}
	return nil
}

// anchorOf returns the anchor of a heading, as GitHub derives it.
func anchorOf(heading string) string {
	return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

// prose returns the text of a page without its code blocks.
func prose(text string) string { return fencedBlock.ReplaceAllString(text, "") }

// filesNamed returns the paths of the files whose names match one of the patterns. It leaves out
// what builds and tests create.
func filesNamed(t *testing.T, patterns ...string) (files []string) {
	t.Helper()
	err := fs.WalkDir(repository, ".", func(file string, d fs.DirEntry, err error) error {
		if err != nil || file == "." {
			return err
		}
		name := d.Name()
		hidden := strings.HasPrefix(name, ".") && name != ".github" && name != ".ci"
		if d.IsDir() && (hidden || name == "bin" || name == "node_modules") {
			return fs.SkipDir
		}
		for _, pattern := range patterns {
			if ok, _ := path.Match(pattern, name); ok {
				files = append(files, file)
			}
		}
		return nil
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d files named %v: %v", len(files), patterns, err)
	}
	return files
}
