package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	securityRow      = regexp.MustCompile(`(?m)^\| (SEC\d+) \|.*`)
	securityCitation = regexp.MustCompile(`(?m)^// Security: (.*)\.\n(?://.*\n)*func (?:Test|Fuzz)`)
	quotedPath       = regexp.MustCompile("`([\\w.-]+/[\\w./-]+)`")
)

// TestSecurityTable checks that a test cites each requirement in docs/decisions/security.md, that
// no test cites an unknown one, and that the files in the table exist.
func TestSecurityTable(t *testing.T) {
	citedIn := map[string]string{}
	walk(t, func(path string) {
		if !strings.HasSuffix(path, "_test.go") {
			return
		}
		for _, citation := range securityCitation.FindAllStringSubmatch(source(t, path), -1) {
			for id := range strings.SplitSeq(citation[1], ", ") {
				citedIn[id] = path
			}
		}
	})
	rows := securityRow.FindAllStringSubmatch(pageProse(t, root+"/docs/decisions/security.md"), -1)
	if len(rows) == 0 {
		t.Fatal("the table is gone")
	}
	for _, row := range rows {
		id := row[1]
		if citedIn[id] == "" {
			t.Errorf("no test cites %s", id)
		}
		delete(citedIn, id)
		for _, path := range quotedPath.FindAllStringSubmatch(row[0], -1) {
			if _, err := os.Stat(filepath.Join(root, path[1])); err != nil {
				t.Errorf("%s: %v", id, err)
			}
		}
	}
	for id, path := range citedIn {
		t.Errorf("%s cites %s, which is not in the table", path, id)
	}
}
