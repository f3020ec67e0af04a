package lint

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	fencedBlock    = regexp.MustCompile("(?ms)^```.*?^```")
	markdownLink   = regexp.MustCompile(`\]\(([^)\s:]+)\)`)
	markdownTitle  = regexp.MustCompile(`(?m)^#+ (.*)`)
	notInAnchor    = regexp.MustCompile(`[^\w\- ]`)
	manualPagePath = regexp.MustCompile(`\bdocs/[a-z/-]+\.md`)
)

// TestManualLinks checks that each relative link of the manual leads to a file and to exactly
// one heading. Of several equal headings, as in the changelog, a link would reach only the first.
func TestManualLinks(t *testing.T) {
	pages := []string{
		root + "/README.md", root + "/CHANGELOG.md", root + "/CONTRIBUTING.md",
		root + "/examples/README.md", root + "/tools/bench/RESULTS.md",
	}
	err := filepath.WalkDir(root+"/docs", func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".md") {
			pages = append(pages, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		for _, link := range markdownLink.FindAllStringSubmatch(pageProse(t, page), -1) {
			file, anchor, _ := strings.Cut(link[1], "#")
			target := page
			if file != "" {
				target = filepath.Join(filepath.Dir(page), file)
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %v", page, err)
			} else if anchor != "" {
				if n := countHeadings(pageProse(t, target), anchor); n != 1 {
					t.Errorf("%s: %s matches %d headings, want 1", page, link[1], n)
				}
			}
		}
	}
}

// TestCitedPagesExist checks the pages of the manual that comments and messages name.
func TestCitedPagesExist(t *testing.T) {
	walk(t, func(path string) {
		for _, page := range manualPagePath.FindAllString(source(t, path), -1) {
			if _, err := os.Stat(filepath.Join(root, page)); err != nil {
				t.Errorf("%s: %v", path, err)
			}
		}
	})
}

// pageProse returns a page without its code blocks.
func pageProse(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	return fencedBlock.ReplaceAllString(string(text), "")
}

// countHeadings returns how many headings of the text have that anchor, as GitHub derives it.
func countHeadings(text, anchor string) (n int) {
	for _, title := range markdownTitle.FindAllStringSubmatch(text, -1) {
		if strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(title[1]), ""), " ", "-") == anchor {
			n++
		}
	}
	return n
}
