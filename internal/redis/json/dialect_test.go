package json

import (
	stdjson "encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	rfc9535 "github.com/theory/jsonpath"

	"repld/test/support/randomjson"
)

// The model of Redis finds all matches first, and then edits one after the other, the deepest
// first. Whatever an import accepts must have that result.
func TestImportStopsOrEqualsEditsInSequence(t *testing.T) {
	run, r := newRunner(t), rand.New(rand.NewPCG(1, 1))
	changed, stopped := 0, 0
	for range 3000 {
		text, path := randomjson.Value(r, 3), strings.ReplaceAll(randomjson.Path(r), " ", "")
		value := randomjson.Value(r, 2)
		edits := [][2]string{
			{"set", value}, {"merge", value}, {"arrappend", value}, {"arrinsert", "0 " + value}, {"arrpop", "0"},
			{"arrtrim", "1 2"}, {"numincrby", "1"}, {"strappend", `"x"`}, {"toggle", ""}, {"clear", ""},
		}
		edit := edits[r.IntN(len(edits))]
		command := func(key, path string) string { return "json." + edit[0] + " " + key + " " + path + " " + edit[1] }
		var tree any
		if err := stdjson.Unmarshal([]byte(text), &tree); err != nil {
			t.Fatal(err)
		}
		matches := rfc9535.MustParse(path).SelectLocated(tree)
		if len(matches) == 0 {
			continue
		}
		run("json.mset imported $ " + text + " model $ " + text)
		if strings.HasPrefix(run("IMPORT "+command("imported", path)), "-") {
			stopped++
			continue
		}
		matches.Sort()
		for _, match := range slices.Backward(matches) {
			run(command("model", match.Path.String()))
		}
		if got, want := run("json.get imported"), run("json.get model"); got != want {
			t.Fatalf("%s:\n got %s\nwant %s", command(text, path), got, want)
		} else if got != text {
			changed++
		}
	}
	if changed < 100 || stopped < 100 {
		t.Fatalf("%d documents changed, and %d imports stopped", changed, stopped)
	}
}

func TestImportDoesNotRoundLongNumbers(t *testing.T) {
	for text, long := range map[string]bool{
		`[123456789012345678901234]`:                         true,
		`{"a":-0.123456789012345678E5}`:                      true,
		`[18446744073709551615,"123456789012345678901234"]`:  false,
		`[-0.000012345678901234567,1.2345678901234567e-100]`: false,
	} {
		if _, err := decodeText([]byte(text)); errors.Is(err, errLongNumber) != long {
			t.Errorf("%s: %v", text, err)
		}
	}
}
