package deploy

import (
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
)

// GitHub has retired Node 20, on which the older versions of its actions run.
func TestActionsRunOnNode24(t *testing.T) {
	first := map[string]int{"checkout": 5, "setup-go": 6, "cache": 5, "upload-artifact": 6, "download-artifact": 7}
	workflows, _ := filepath.Glob("../../.github/workflows/*.yml")
	actions, _ := filepath.Glob("../../.github/actions/*/action.yml")
	if len(workflows) == 0 {
		t.Fatal("no workflows")
	}
	uses := regexp.MustCompile(`uses: actions/([\w-]+)\S*@v(\d+)`)
	for _, file := range append(workflows, actions...) {
		for _, match := range uses.FindAllStringSubmatch(read(t, file), -1) {
			if version, _ := strconv.Atoi(match[2]); version < first[match[1]] {
				t.Errorf("%s: %s needs at least v%d", file, match[0], first[match[1]])
			}
		}
	}
}
