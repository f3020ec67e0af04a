package doctor

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"repld/test/support/generated"
)

func TestAlarmsReference(t *testing.T) {
	page := `# Alarms

~replctl status~ prints the details of each raised alarm, and then its name in brackets:

~~~text
ALARM b: does not answer [no-answer]
~~~

The [status page, the metrics, the events and the hook](../operating/monitoring.md) use the same
names. The last two may append a node, a group or a job. A critical alarm means that clients are
refused, that the next failure would stop the service, or that data is in doubt.

| Name | Severity | Meaning | Cause | What to do |
|---|---|---|---|---|
`
	page = strings.ReplaceAll(page, "~", "`")
	for _, k := range kinds {
		page += fmt.Sprintf("| `%s` | %s | %s | %s | %s |\n", k.Name(), k.Severity, k.Message, k.Cause, k.Fix)
	}
	generated.Check(t, "../../../docs/reference/alarms.md", page)
}

func TestEveryAlarmHasAKind(t *testing.T) {
	names := regexp.MustCompile(`(?:\b[aA]larm\w* += |\.Raise(?:Alarm)?\()"([a-z][a-z-]+)`)
	unused := slices.Clone(kinds)
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, m := range names.FindAllSubmatch(text, -1) {
			kind := KindOf(string(m[1]))
			if !slices.Contains(kinds, kind) {
				t.Errorf("%s: the alarm %s is not in kinds", path, m[1])
			}
			unused = slices.DeleteFunc(unused, func(k AlarmKind) bool { return k == kind })
		}
		return err
	})
	if err != nil || len(unused) > 0 {
		t.Errorf("kinds that nothing raises: %v (%v)", unused, err)
	}
}
