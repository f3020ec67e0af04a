//go:build integration

package mutants

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// tiny is a minimal module whose tests are named after their outcomes.
var tiny = map[string]string{
	"go.mod": "module tiny\n\ngo 1.27\n",
	"tiny.go": `package tiny

func Add(x, y int) int { return x + y }

func Never(x int) int {
	if false {
		return x
	}
	return 0
}
`,
	"tiny_test.go": `package tiny

import (
	"os"
	"testing"
)

func TestSum(t *testing.T) {
	t.Run("deep", func(t *testing.T) {
		if Add(2, 3) != 5 {
			t.Fatal("wrong")
		}
	})
}

func TestBlind(t *testing.T) { Add(0, Never(0)) }

// Fails once in a folder, whatever the code is.
func TestFlaky(t *testing.T) {
	Add(0, 0)
	if _, err := os.Stat("seen"); err != nil {
		_ = os.WriteFile("seen", nil, 0o600)
		t.Fatal("this time")
	}
}

// Fails always.
func TestBroken(t *testing.T) { t.Fatal(Add(0, 0)) }

func TestHangs(t *testing.T) {
	if Add(0, 1) != 1 {
		select {}
	}
}
`,
}

// TestRunner checks that a mutant is caught only by a test that fails twice with it and passes
// without it. Broken and flaky tests do not count, and a timeout counts only if Hangs is set. A
// mutant that is optimized away, does not compile or does not apply is an error.
func TestRunner(t *testing.T) {
	root := t.TempDir()
	for name, text := range tiny {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	b := &Runner{Root: root, Dir: t.TempDir(), Time: 10 * time.Second}
	layer := func(run string) Layer { return Layer{Name: run, Package: ".", Run: run} }
	wrong := Mutant{Name: "wrong", File: "tiny.go", Find: "x + y", Replace: "x - y"}
	with := func(m Mutant, run ...string) Mutant {
		for _, r := range run {
			m.Layers = append(m.Layers, layer(r))
		}
		return m
	}
	for _, c := range []struct {
		what string
		m    Mutant
		by   string
		how  string // or a substring of the reason for the miss
	}{
		{"found", with(wrong, "TestSum"), "TestSum", "TestSum/deep"},
		{"found by the second layer", with(wrong, "TestBlind", "TestSum"), "TestSum", "TestSum/deep"},
		{"overlooked", with(wrong, "TestBlind"), "", passed},
		{"fails without it too", with(wrong, "TestBroken"), "", "also without the mutant"},
		{"failed by chance", with(wrong, "TestFlaky"), "", "passed once"},
	} {
		o, err := b.Test(t.Context(), c.m)
		if err != nil || o.By != c.by || c.by != "" && o.How != c.how || c.by == "" && !strings.Contains(strings.Join(o.Tried, " "), c.how) {
			t.Errorf("%s: by %q: %q, not %q, %v", c.what, o.By, o.How, o.Tried, err)
		}
	}
	// In a combined build, each mutant is enabled alone.
	combined := &Runner{Root: root, Dir: t.TempDir(), Time: b.Time}
	harmless := Mutant{Name: "harmless", File: "tiny.go", Find: "x + y", Replace: "y + x"}
	if err := combined.Combine([]Mutant{wrong, harmless}); err != nil || len(combined.combined) != 2 {
		t.Fatalf("combined %v: %v", combined.combined, err)
	}
	for by, m := range map[string]Mutant{"TestSum": wrong, "": harmless} {
		if o, err := combined.Test(t.Context(), with(m, "TestSum")); err != nil || o.By != by {
			t.Errorf("combined %s: %+v, %v", m.Name, o, err)
		}
	}
	b.Time = 2 * time.Second
	hangs := with(Mutant{Name: "hangs", File: "tiny.go", Find: "x + y", Replace: "x * y"}, "TestHangs")
	if o, err := b.Test(t.Context(), hangs); err != nil || o.By != "" || !o.Late {
		t.Errorf("does not end: %+v, %v", o, err)
	}
	hangs.Hangs = true
	if o, err := b.Test(t.Context(), hangs); err != nil || o.By == "" || o.How != "TestHangs does not end" {
		t.Errorf("is known not to end: %+v, %v", o, err)
	}
	for what, m := range map[string]Mutant{
		"removes":       {Name: "gone", File: "tiny.go", Find: "		return x\n", Replace: "		return x + 1\n"},
		"compile":       {Name: "junk", File: "tiny.go", Find: "x + y", Replace: "x + z"},
		"must be once":  {Name: "many", File: "tiny.go", Find: "return", Replace: "panic(1)"},
		"is 0 times in": {Name: "none", File: "tiny.go", Find: "nowhere", Replace: ""},
	} {
		if _, err := b.Test(t.Context(), with(m, "TestSum")); err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("%s: %v", what, err)
		}
	}
}
