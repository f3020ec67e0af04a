package escape

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"repld/test/support/seed"
)

// nasty holds strings that have a special meaning to terminals, YAML 1.1 parsers, spreadsheets or
// tables.
var nasty = []string{
	"", "plain", "a\x1b[2J\x1b]0;t\a", "l1\nALARM  all is lost", "l1\r\nl2\r\n", "no", "yes", "on", "y", "N", "null", "~", "0x1F", "0o17", "017", "1e3", "1:30", "12:30:45", "2026-01-01", "2026-01-01 10:00:00",
	"- a: b", "a: b # c", "{x}", "&a *b", "!!python/object:os.system x", " lead", "trail ", "\t", "\x7f", "\u0085", "\u009b2J", "\u2028", "\ufeff", "\ufffe", "\u202egnp.exe", "%s%n", "'", `"`, `\`, "---", "...", "\n",
	"é", "=", "<<", "\U000E0041", "1_000", ".inf", ".5", "+1", "true", "0b1", "=cmd|' /C calc'!A0", "<script>alert(1)</script>",
}

// randomText returns a random string of runes that are relevant to escaping.
func randomText(r *rand.Rand) string {
	if r.IntN(3) == 0 {
		return nasty[r.IntN(len(nasty))]
	}
	var b strings.Builder
	for range r.IntN(12) {
		switch r.IntN(4) {
		case 0:
			b.WriteRune(rune(r.IntN(0x100)))
		case 1:
			b.WriteRune(rune(0x2000 + r.IntN(0x70)))
		case 2:
			b.WriteByte("\n\r\t \"'\\:#-,[]{}&*!|>%@`=~?"[r.IntN(25)])
		default:
			if c := rune(r.IntN(utf8.MaxRune)); utf8.ValidRune(c) {
				b.WriteRune(c)
			}
		}
	}
	return b.String()
}

func isTerminalSafe(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r != '\n' && r != utf8.RuneError && isUnsafe(r) })
}

// For any input, the output has no terminal control characters, Line returns a single line, and
// documents decode to the original text.
// Security: SEC7.
func TestEscapingIsSafeAndReversible(t *testing.T) {
	seed := seed.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	for i := range 3000 {
		s := randomText(r)
		if i < len(nasty) {
			s = nasty[i]
		}
		if got := Line(s); !isTerminalSafe(got) || strings.Contains(got, "\n") {
			t.Fatalf("seed %d: Line(%q) = %q", seed, s, got)
		}
		var out bytes.Buffer
		if n, err := Writer(&out).Write([]byte(s)); err != nil || n != len(s) || !isTerminalSafe(strings.ReplaceAll(out.String(), "\t", "")) {
			t.Fatalf("seed %d: Writer of %q: %q, %d, %v", seed, s, out.String(), n, err)
		}
		doc, err := json.MarshalIndent(map[string]any{"a": s, "k" + s: []string{s, "x"}, "n": 1.5, "z": nil, "b": true}, "", "  ")
		if err != nil {
			t.Fatal(err)
		}
		check := func(what string, text []byte, decode func([]byte, any) error) {
			var back map[string]any
			if err := decode(text, &back); err != nil || back["a"] != s || len(back) != 5 && s != "" || !isTerminalSafe(string(text)) {
				t.Fatalf("seed %d: %s of %q: %v, %v\n%s", seed, what, s, err, back, text)
			}
			if list, ok := back["k"+s].([]any); !ok || len(list) != 2 || list[0] != s || back["n"] != 1.5 || back["b"] != true {
				t.Fatalf("seed %d: %s of %q: %v\n%s", seed, what, s, back, text)
			}
		}
		check("JSON", JSON(doc), json.Unmarshal)
		y, err := JSONToYAML(doc)
		if err != nil {
			t.Fatalf("seed %d: %q: %v", seed, s, err)
		}
		check("YAML", y, yaml.Unmarshal)
	}
}

// YAML 1.1 parsers read these as non-strings unless they are quoted.
func TestYAML11Quoting(t *testing.T) {
	for _, s := range []string{"no", "yes", "on", "off", "y", "N", "null", "~", "0x1F", "0o17", "017", "1e3", "1:30", "12:30:45", "2026-01-01", "1_000", ".inf", "=", "<<", "", "+1", "0b1"} {
		doc, err := json.Marshal(s)
		if err != nil {
			t.Fatal(err)
		}
		if y, err := JSONToYAML(doc); err != nil || y[0] != '"' && y[0] != '\'' {
			t.Errorf("%q is written %s, %v", s, y, err)
		}
	}
}
