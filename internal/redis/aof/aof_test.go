package aof

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"repld/test/support/seed"
)

const (
	del         = "*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n"
	transaction = "*1\r\n$5\r\nMULTI\r\n" + del + "*1\r\n$4\r\nexec\r\n"
	manifest    = "# comment\nfile old seq 1 type h\nfile one seq 2 type i startoffset 54\n" +
		"file \"a b\\xc3\\xa4\" seq 2 type b\nfile two seq 3 type i\n"
)

func count(text string) (n int, err error) {
	err = Each(strings.NewReader(text), 0, func([][]byte) error { n++; return nil })
	return n, err
}

func TestEach(t *testing.T) {
	if n, err := count("#TS:1\r\n" + del + transaction + "#TS:2\r\n"); n != 2 || err != nil {
		t.Errorf("got %d commands, %v", n, err)
	}
	for end := 1; end < len(transaction); end++ {
		if _, err := count(del + transaction[:end]); !errors.Is(err, ErrTruncated) {
			t.Errorf("%q: got %v", transaction[:end], err)
		}
	}
	for _, bad := range []string{"*0\r\n", "*-1\r\n", "*1\r\n\n", "*1\r\n$1\r\nabc", "DEL k\r\n"} {
		if _, err := count(bad); !errors.Is(err, ErrFormat) {
			t.Errorf("%q: got %v", bad, err)
		}
	}
}

func TestParseManifest(t *testing.T) {
	if got, err := ParseManifest(manifest); !slices.Equal(got, []string{"a bä", "one", "two"}) {
		t.Errorf("got %q, %v", got, err)
	}
	for _, bad := range []string{
		"file x seq 4 type b", "file x seq 3 type i", "file two seq 4 type i",
		"file ../x seq 4 type i", "file x seq 4", `file "x seq 4 type i`,
	} {
		if _, err := ParseManifest(manifest + bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func FuzzEach(f *testing.F) {
	seed.Add(f, "#TS:1\r\n"+del+transaction)
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := count(text); err == nil {
			if more, err := count(text + del); more != n+1 || err != nil {
				t.Errorf("%d commands and one more: got %d, %v", n, more, err)
			}
		}
	})
}

func FuzzParseManifest(f *testing.F) {
	seed.Add(f, manifest)
	f.Fuzz(func(t *testing.T, text string) {
		names, _ := ParseManifest(text)
		for _, name := range names {
			if !strings.HasPrefix(filepath.Join("dir", name)+"/", "dir/") {
				t.Errorf("%q is outside the directory", name)
			}
		}
	})
}
