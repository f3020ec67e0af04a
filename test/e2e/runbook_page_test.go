//go:build e2e

package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// section is the text of a page from one heading to the next. A runbook takes every command and
// setting from it, so that the manual cannot change without the test.
type section struct {
	t      *testing.T
	name   string   // "page.md#Heading"
	lines  []string // the commands of its blocks that are yet to be typed
	inline []string // the commands in its sentences and tables
	yaml   string   // its first block of settings
	steps  bool     // it has a numbered list
}

var (
	codeBlock      = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```")
	inlineCommand  = regexp.MustCompile("`((?:replctl|repld|systemctl|redis-cli|chown|REDISCLI_AUTH)[ =][^`]+)`")
	numberedStep   = regexp.MustCompile(`(?m)^1\. `)
	trailingRemark = regexp.MustCompile(` +# .*`)
	heading        = regexp.MustCompile(`(?m)^#+ `)
)

// sections returns the sections of a page in docs/operating.
func sections(t *testing.T, page string) (all []*section) {
	for _, text := range heading.Split(read(t, "../../docs/operating/"+page), -1)[1:] {
		title, _, _ := strings.Cut(text, "\n")
		s := &section{t: t, name: page + "#" + title, steps: numberedStep.MatchString(text)}
		for _, block := range codeBlock.FindAllStringSubmatch(text, -1) {
			s.addBlock(block[1], block[2])
		}
		for _, span := range inlineCommand.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
			s.inline = append(s.inline, strings.Join(strings.Fields(span[1]), " "))
		}
		all = append(all, s)
	}
	return all
}

// addBlock adds the commands of a block. One without a language may mix them with their output.
func (s *section) addBlock(language, text string) {
	if language == "yaml" && s.yaml == "" {
		s.yaml = text
	}
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
		line = strings.TrimPrefix(trailingRemark.ReplaceAllString(strings.TrimSpace(line), ""), "$ ")
		if language == "sh" || language == "" && strings.HasPrefix(line, "replctl ") {
			s.lines = append(s.lines, line)
		}
	}
}

// isProcedure reports whether the section tells the reader to do something.
func (s *section) isProcedure() bool { return s.steps || len(s.lines)+len(s.inline) > 0 }

// next returns the next command of the section's blocks, with each old value replaced by a new one.
func (s *section) next(oldnew ...string) string {
	s.t.Helper()
	if len(s.lines) == 0 {
		s.t.Fatalf("%s has no further command", s.name)
	}
	line := s.lines[0]
	s.lines = s.lines[1:]
	return strings.NewReplacer(oldnew...).Replace(line)
}

// says is like next for a command in a sentence or table.
func (s *section) says(command string, oldnew ...string) string {
	s.t.Helper()
	if !slices.Contains(s.inline, command) {
		s.t.Fatalf("%s does not say %q, but %q", s.name, command, s.inline)
	}
	return strings.NewReplacer(oldnew...).Replace(command)
}
