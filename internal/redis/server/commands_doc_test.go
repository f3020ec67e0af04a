package server

import (
	"bytes"
	cmdline "flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"repld/internal/redis/commands"
)

var update = cmdline.Bool("update", false, "rewrite the table in docs/reference/commands.md")

const (
	commandsDoc      = "../../../docs/reference/commands.md"
	compatibilityDoc = "../../../docs/reference/compatibility.md"
	tableBegin       = "<!-- table: make references -->\n"
	tableEnd         = "<!-- end of table -->\n"
)

// TestCommandsDocument checks that the reference lists exactly the commands in the table.
func TestCommandsDocument(t *testing.T) {
	have, err := os.ReadFile(commandsDoc)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, begun := bytes.Cut(have, []byte(tableBegin))
	_, after, ended := bytes.Cut(rest, []byte(tableEnd))
	if !begun || !ended {
		t.Fatalf("%s has no table: want the lines %q and %q", commandsDoc, tableBegin, tableEnd)
	}
	want := bytes.Join([][]byte{before, []byte(tableBegin), documentTable(allCommands()), []byte(tableEnd), after}, nil)
	if bytes.Equal(have, want) {
		return
	}
	if !*update {
		t.Fatalf("%s is out of date: run make references", commandsDoc)
	}
	if err := os.WriteFile(commandsDoc, want, 0o644); err != nil {
		t.Fatal(err)
	}
}

// documentTable writes one table per command group, in the order of the command table.
func documentTable(t *commands.Table) []byte {
	var out bytes.Buffer
	var groups []string
	rows := map[string][]string{}
	t.Each(func(c *commands.Command) {
		if c.Do == nil && c.Name != "exec" || c.Name == "help" || len(c.Subs) > 0 && c.Has(commands.NoCategories) {
			return // a container is documented through its subcommands
		}
		if rows[c.Group] == nil {
			groups = append(groups, c.Group)
		}
		name := strings.ToUpper(strings.ReplaceAll(c.Full, "|", " "))
		rows[c.Group] = append(rows[c.Group], fmt.Sprintf("| `%s` | %d | %s | %s |\n", name, c.Arity, documentKind(c), strings.ReplaceAll(c.Doc, "|", `\|`)))
	})
	for _, g := range groups {
		fmt.Fprintf(&out, "\n### %s\n\n| command | arity | kind | what it does |\n|---|---:|---|---|\n%s", g, strings.Join(rows[g], ""))
	}
	out.WriteByte('\n')
	return out.Bytes()
}

func documentKind(c *commands.Command) string {
	switch {
	case c.Has(commands.Write):
		return "write"
	case c.Has(commands.Read):
		return "read"
	case c.Has(commands.Admin):
		return "admin"
	}
	return ""
}
