package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"repld/internal/operate/settings"
	"repld/test/support/generated"
)

const settingsIntroduction = `# Settings

These are the settings of ~/etc/repld/repld.yml~. A dot stands for nesting, so ~sync.k~ is written
~sync: {k: 1}~. The variable ~REPLD_SYNC_K~ overrides the file, and the flag ~--sync-k~ overrides
both. The defaults apply to what a file omits; ~replctl init~ sets several settings differently.
To see a node's values and their sources, run ~repld print-config --config /etc/repld/repld.yml~.

A change needs a restart, and an entry of [~groups~](../operating/groups.md) inherits each setting
that it does not override. The last column gives the exceptions and further rules:

| Note | Meaning |
|---|---|
| reload | ~systemctl reload repld~ applies a change. Adding or removing a ~_file~ setting still needs a restart. |
| same | All nodes need the same value. ~replctl doctor~ compares them. |
| process | A group cannot override it. |
| unique | Each group needs its own value. |
| divided | The groups of a node divide the value equally, down to a minimum share. |
| memory | The default is lower if the memory budget is small. |
`

// TestSettingsReference generates the page from the tags of [Config] and the lists of keys.
func TestSettingsReference(t *testing.T) {
	page := strings.ReplaceAll(settingsIntroduction, "~", "`")
	previous := ""
	for _, f := range fields(&Config{}) {
		section, _, nested := strings.Cut(f.Key, ".")
		if !nested {
			section = "Top level"
		}
		if section != previous {
			page += "\n## " + section + "\n\n| Setting | Default | Meaning | Notes |\n|---|---|---|---|\n"
			previous = section
		}
		page += referenceRow(f)
	}
	generated.Check(t, "../../../docs/reference/settings.md", page)
}

func referenceRow(f field) string {
	meaning, byDefault, described := strings.Cut(f.Doc, " (default: ")
	switch {
	case described:
		byDefault = strings.TrimSuffix(byDefault, ")")
	case f.Default != "":
		byDefault = "`" + f.Default + "`"
	case f.Value.Kind() == reflect.Bool:
		byDefault = "`false`"
	}
	meaning = strings.Replace(meaning, "(automatic)", "(only with automatic failover)", 1)
	if slices.ContainsFunc(f.OneOf, func(value string) bool { return !strings.Contains(meaning, value) }) {
		meaning += "; one of `" + strings.Join(f.OneOf, "`, `") + "`"
	}
	return fmt.Sprintf("| `%s` | %s | %s | %s |\n", f.Key, byDefault, meaning, referenceNotes(f.Key))
}

func referenceNotes(key string) string {
	var notes []string
	add := func(note string, applies bool) {
		if applies {
			notes = append(notes, note)
		}
	}
	_, compared := (&Config{}).ClusterWideSettings()[key]
	add("reload", settings.Reloadable(key))
	add("same", compared || matchesKey(key, clusterWideKeys))
	add("process", matchesKey(key, processWideKeys))
	add("unique", matchesKey(key, uniquePerGroupKeys))
	add("divided", sharedBudgets[key] > 0)
	add("memory", memoryDivisors[key] > 0)
	return strings.Join(notes, ", ")
}
