package rdb

import (
	"errors"
	"strings"
	"testing"
)

// TestEachOfDataset checks that a file with only part of a dataset is rejected (R24).
func TestEachOfDataset(t *testing.T) {
	const command = "*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n"
	snapshot := func(field, value string) string {
		return string(buildFile("REDIS0010", opAux, field, value, typeString, "k", "v"))
	}
	dump, preamble := snapshot("aof-base", "0"), snapshot("aof-preamble", "1")
	for name, test := range map[string]struct {
		file string
		want error
	}{
		"dump":                {dump, nil},
		"dump from a pipe":    {dump + strings.Repeat("5e", 20), nil},
		"two dumps":           {dump + dump, ErrFormat},
		"AOF after a rewrite": {preamble, nil},
		"AOF with commands":   {preamble + command, ErrAppendOnly},
		"base file":           {snapshot("aof-base", "1"), ErrAOFPart},
		"empty base file":     {string(buildFile("REDIS0010", opAux, "aof-base", "1")), ErrAOFPart},
		"incremental file":    {command, ErrAppendOnly},
		"with timestamps":     {"#TS:1\r\n" + command, ErrAppendOnly},
	} {
		f, err := Open(strings.NewReader(test.file))
		if err == nil {
			err = f.EachOfDataset(func(*Part) error { return nil })
		}
		if !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
	}
}

func TestCompressedFileIsNamed(t *testing.T) {
	for magic, want := range map[string]string{"\x1f\x8b": "gunzip", "\x28\xb5\x2f\xfd": "unzstd"} {
		_, err := Open(strings.NewReader(magic + "compressed"))
		if !errors.Is(err, ErrNotRDB) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a hint to use %s", err, want)
		}
	}
}
