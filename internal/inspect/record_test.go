package inspect

import (
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/test/support/testlog"
	"repld/wal"
)

func TestGlob(t *testing.T) {
	for _, tc := range []struct {
		pattern, s string
		want       bool
	}{
		{"*", "", true}, {"", "", true}, {"", "x", false}, {"a*c", "abbc", true}, {"a*c", "abb", false}, {"a?c", "abc",
			true}, {"a?c", "ac", false},
		{"*:1", "cart:1", true}, {"*a*b*", "xxaxxbxx", true}, {`a\*`, "a*", true}, {`a\*`, "ab", false},
		{`\?`, "?", true}, {"a/*", "a/b/c", true},
		{"cart:[12]", "cart:2", true}, {"cart:[12]", "cart:3", false}, {"cart:[^1-2]", "cart:3", true}, {"**", "", true}, {"?", "", false},
		// A literal [ needs no escape.
		{"tags[0]", "tags[0]", true}, {"tags[*]", "tags[17]", true}, {"*[", "a[", true}, {`a\[1][2]`, "a[1][2]", true},
		{`a\\[1]`, `a\[1]`, true}, {`tags\[0]`, "tags0", false}, {"tags[0]", "tags[1]", false},
		{strings.Repeat("*a", 30), strings.Repeat("a", 2000) + "b", false},
	} {
		if got := matchKey(tc.pattern, []byte(tc.s)); got != tc.want {
			t.Errorf("glob(%q, %q) = %v", tc.pattern, tc.s, got)
		}
	}
}

func TestDeletionsNameTheirCause(t *testing.T) {
	l := testlog.New(t, time.Now())
	l.Add(time.Now(), func(x *kv.Txn) error { // a flush of the only database is a clear
		x.SelectDB(1)
		return testlog.Set("other")(x)
	})
	for cause, edit := range map[string]testlog.Edit{
		"":         testlog.Del("k"),
		"expiry":   testlog.Del("k", (*kv.Txn).MarkExpiry),
		"eviction": testlog.Del("k", (*kv.Txn).MarkEviction),
		"flush":    (*kv.Txn).FlushDB,
	} {
		l.Add(time.Now(), testlog.Set("k"), edit)
		f := l.Frames[len(l.Frames)-1]
		var last Record
		err := f.Each(func(r wal.Record) (err error) {
			last, err = DecodeRecord(f.Header, r, "k")
			return err
		})
		if err != nil || len(last.Effects) != 1 || last.Effects[0].Cause != cause {
			t.Errorf("want the cause %q: %+v, %v", cause, last, err)
		}
	}
}
