package script

import (
	_ "embed"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

var (
	//go:embed testdata/grammar.txt
	grammarText string
	//go:embed testdata/prelude.lua
	prelude string

	ruleReference = regexp.MustCompile(`<[a-z]+>`)
)

// grammar maps the name of a rule to its alternatives.
type grammar map[string][]string

func readGrammar() grammar {
	g, rule := grammar{"newline": {"\n"}}, ""
	for line := range strings.SplitSeq(grammarText, "\n") {
		if alternatives, ok := strings.CutPrefix(line, "  "); ok {
			g[rule] = append(g[rule], strings.Split(alternatives, " | ")...)
		} else {
			rule = strings.TrimSuffix(line, ":")
		}
	}
	return g
}

func (g grammar) expand(r *rand.Rand, rule string, depth int) string {
	choice := 0
	if depth > 0 {
		choice = r.IntN(len(g[rule]))
	}
	return ruleReference.ReplaceAllStringFunc(g[rule][choice], func(reference string) string {
		return g.expand(r, strings.Trim(reference, "<>"), depth-1)
	})
}

// program returns the statements that follow the prelude. It stays valid if any are removed.
func (g grammar) program(seed uint64) []string {
	r := rand.New(rand.NewPCG(seed, 0))
	var statements []string
	for range 3 + r.IntN(8) {
		statements = append(statements, g.expand(r, "top", 5+r.IntN(4)))
	}
	return append(statements, "out(n1, n2, n3, s1, s2, v1, v2, l1, l2, map)", g.expand(r, "last", 6))
}

// echoHost answers every command with its last argument, as ECHO does.
type echoHost struct {
	pingHost
	reply []byte
}

func (h *echoHost) Call(args [][]byte) []byte {
	last := args[len(args)-1]
	h.reply = fmt.Appendf(h.reply[:0], "$%d\r\n%s\r\n", len(last), last)
	return h.reply
}

func TestGeneratedProgramsCompile(t *testing.T) {
	g := readGrammar()
	for seed := range uint64(200) {
		text := strings.Join(g.program(seed), "\n")
		if _, err := Compile([]byte(prelude + text)); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, text)
		}
	}
}
