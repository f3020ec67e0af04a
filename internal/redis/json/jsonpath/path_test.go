package jsonpath

import (
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	rfc9535 "github.com/theory/jsonpath"

	"repld/internal/redis/json/document"
	"repld/test/support/randomjson"
	"repld/test/support/seed"
)

func find(path, text string) (matches []string, err error) {
	p, err := Parse(path)
	if err != nil {
		return nil, err
	}
	var b document.Budget
	err = b.Run(func() error {
		for _, v := range p.Select(document.New([]byte(text), &b)) {
			matches = append(matches, string(v.Text()))
		}
		return nil
	})
	return matches, err
}

const sample = `{"first-write":1,"2:$/":2,"$a":3,"it's":4,"n":[9007199254740992,9007199254740993,1.0],` +
	`"s":["a1","B"],"o":[{"x":1,"y":[2]},{"x":3}],"x":0}`

var examples = map[string]string{
	`.`: sample, `$.first-write`: `1`, `2:$/`: `2`, `$a`: `3`, `['it\'s']`: `4`,
	`$.s.[0]`: `"a1"`, `s[-1,0]`: `"B" "a1"`, `$..x`: `0 1 3`, `$["\u0078"]`: `0`,
	`$.s[99999999999999999999]`:      ``,
	`$.n[?@>9007199254740992]`:       `9007199254740993`,
	`$.n[?(@==1)]`:                   `1.0`,
	`$.s[?(@ =~ "\d$")]`:             `"a1"`,
	`$.s[?(@ =~ '(?i)b')]`:           `"B"`,
	`$.s[?(@ =~ $.s[1])]`:            `"B"`,
	`$.o[?@=={"y":[2], "x":1}].x`:    `1`,
	`$.o[?@.missing==@.alsoMissing]`: ``,
}

func TestDialect(t *testing.T) {
	for path, want := range examples {
		if got, err := find(path, sample); err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, %v; want %s", path, got, err, want)
		}
	}
}

func TestInvalidPathsAreRefused(t *testing.T) {
	for _, path := range []string{
		``, `$.`, `$..`, `$...a`, `$[`, `$[]`, `$[a]`, `$[1x]`, `$['a]`, `$[::0]`, `$[::-1]`, `$.a b`, "$.\xff",
		`$[?]`, `$[?1]`, `$[?(@.a]`, `$[?@.a=1]`, `$[?@=~"("]`, `$[?@==1e999]`,
		`$[?@=~"(?i)` + strings.Repeat("[B-\U0001e942]", 9) + `"]`,
		`$[?` + strings.Repeat("!", maxNesting) + `@]`, strings.Repeat("a", MaxBytes+1),
	} {
		if _, err := Parse(path); err == nil {
			t.Errorf("%.40q was accepted", path)
		}
	}
}

func TestExplodingPathsAreStopped(t *testing.T) {
	deep := strings.Repeat("[", 100) + `"` + strings.Repeat("a", 1e5) + `"` + strings.Repeat("]", 100)
	for _, path := range []string{"$" + strings.Repeat("[0,0]", 60) + ".x", "$..*..*..*..*", `$..[?@=~"(a?){999}b"]`} {
		if _, err := find(path, deep); !errors.Is(err, document.ErrWork) {
			t.Errorf("%.20s: %v", path, err)
		}
	}
}

func TestPatternIsChargedForWhatItReads(t *testing.T) {
	got, err := find(`$[?@=~"^[0-9]{1,100}$"]`, `["`+strings.Repeat("x", 1e6)+`","42"]`)
	if err != nil || len(got) != 1 {
		t.Errorf("%d matches, %v", len(got), err)
	}
}

func TestSlowOperandsAreCharged(t *testing.T) {
	for path, text := range map[string]string{
		`$[?@>$[*]]`:   "[" + strings.Repeat("5e-324,", 300) + "0]",
		`$[?"a"=~@]`:   `["` + strings.Repeat(`\\pL{990}`, 9) + `"]`,
		`$[?(@ =~ @)]`: `["(?i)` + strings.Repeat("[B-\U0001e942]", 99) + `"]`,
	} {
		if _, err := find(path, text); !errors.Is(err, document.ErrWork) {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestRandomPathsAgreeWithRFC9535(t *testing.T) {
	decode := func(text string) (v any) {
		if err := json.Unmarshal([]byte(text), &v); err != nil {
			t.Fatal(err)
		}
		return v
	}
	r, matched := rand.New(rand.NewPCG(1, 1)), 0
	for range 5000 {
		text, path := randomjson.Value(r, 3), randomjson.Path(r)
		found, err := find(path, text)
		got := encodeEach(decode("[" + strings.Join(found, ",") + "]").([]any))
		want := encodeEach(rfc9535.MustParse(path).Select(decode(text)))
		if strings.Contains(text, "{") { // the library visits members in any order
			slices.Sort(got)
			slices.Sort(want)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s in %s:\n got %v, %v\nwant %v", path, text, got, err, want)
		}
		matched += min(len(got), 1)
	}
	if matched < 1000 {
		t.Fatalf("only %d paths matched", matched)
	}
}

func encodeEach(values []any) (texts []string) {
	for _, v := range values {
		text, _ := json.Marshal(v)
		texts = append(texts, string(text))
	}
	return texts
}

func FuzzParse(f *testing.F) {
	for _, path := range slices.Sorted(maps.Keys(examples)) {
		seed.Add(f, path)
	}
	f.Fuzz(func(t *testing.T, path string) {
		matches, _ := find(path, sample)
		for _, m := range matches {
			if !json.Valid([]byte(m)) {
				t.Fatalf("matched %q", m)
			}
		}
	})
}
