package lint

import (
	"regexp"
	"strings"
	"testing"
)

var (
	securityRow      = regexp.MustCompile(`(?m)^\| (SEC\d+) \|.*`)
	securityCitation = regexp.MustCompile(`(?m)^// Security: (.*)\.\n(?://.*\n)*func (?:Test|Fuzz)`)
)

// TestSecurityTable checks that a test cites each requirement in internal/node/DESIGN.md, and that
// no test cites an unknown one.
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
	rows := securityRow.FindAllStringSubmatch(source(t, "internal/node/DESIGN.md"), -1)
	if len(rows) == 0 {
		t.Fatal("the table is gone")
	}
	for _, row := range rows {
		id := row[1]
		if citedIn[id] == "" {
			t.Errorf("no test cites %s", id)
		}
		delete(citedIn, id)
	}
	for id, path := range citedIn {
		t.Errorf("%s cites %s, which is not in the table", path, id)
	}
}
