package commands

import (
	"strings"
	"testing"
)

// formatSyntax formats parts in the notation of syntax.txt.
func formatSyntax(parts []argument, between string) string {
	var all []string
	for _, a := range parts {
		s := a.name
		switch a.kind {
		case "pure-token":
			s = a.token
		case "oneof":
			s = "<" + formatSyntax(a.parts, " | ") + ">"
		case "block":
			s = "<" + formatSyntax(a.parts, " ") + ">"
		}
		if a.token != "" && a.kind != "pure-token" {
			s = a.token + " " + s
		}
		if a.repeats != "" {
			s += " " + a.repeats
		}
		if a.optional {
			if strings.HasPrefix(s, "<") && strings.HasSuffix(s, ">") {
				s = s[1 : len(s)-1]
			}
			s = "[" + s + "]"
		}
		all = append(all, s)
	}
	return strings.Join(all, between)
}

// TestSyntax checks that syntax.txt round-trips through the parser, except for redundant brackets.
func TestSyntax(t *testing.T) {
	plain := strings.NewReplacer("<", "", ">", "", "[", "", "]", "")
	for line := range strings.Lines(syntaxText) {
		name, want, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		if got := formatSyntax(syntaxes()[strings.ReplaceAll(name, " ", "|")], " "); plain.Replace(got) != plain.Replace(want) {
			t.Errorf("%s:\n got %s\nwant %s", name, got, want)
		}
	}
	set := syntaxes()["set"]
	if len(set) != 5 || set[0].kind != "key" || !set[2].optional || set[2].kind != "oneof" || set[4].parts[0].token != "EX" || set[4].parts[0].name != "seconds" {
		t.Errorf("SET takes %+v", set)
	}
}
