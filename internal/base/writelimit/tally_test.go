package writelimit

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestRefusalIsRecentForADay(t *testing.T) {
	var tally Tally
	start := time.Unix(1e9, 0)
	tally.Add(KeyLength, "SET", start)
	tally.Add(ScriptTime, "EVAL", start)
	tally.Add(ScriptTime, "FCALL", start.Add(time.Hour))
	recent := tally.Recent(start.Add(24 * time.Hour))
	if len(recent) != 1 || recent[0].Count != 2 || recent[0].Command != "FCALL" {
		t.Errorf("recent refusals: %+v", recent)
	}
	if n := tally.All()[KeyLength].Count; n != 1 {
		t.Errorf("the count of an old refusal is %d", n)
	}
}

func TestEveryLimitIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	for l := range limitCount {
		if l.Remedy() == "" || !strings.Contains(string(page), "\n| `"+l.String()+"` |") {
			t.Errorf("limit %d (%s) lacks a remedy or a row in the reference", l, l)
		}
	}
}
