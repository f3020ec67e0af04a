package commands_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/commands/hash"
	"repld/internal/redis/rdbconv"
	"repld/test/support/commandtest"
)

// TestDumpFieldExpiry checks that DUMP and RESTORE preserve the expiry of hash fields.
func TestDumpFieldExpiry(t *testing.T) {
	d := commandtest.New(t, hash.Commands(), rdbconv.Commands())
	d.Do("HSET", "h", "a", "1", "b", "2", "c", "3")
	d.Do("HEXPIREAT", "h", "2524600800", "FIELDS", "1", "a")
	d.Do("HPEXPIRE", "h", "5", "FIELDS", "1", "c")
	d.Do("DUMP", "h")
	_, dump, _ := bytes.Cut(bytes.Clone(d.Reply()), []byte("\r\n"))
	d.Advance(time.Second)
	if got := d.Do("RESTORE", "copy", "0", strings.TrimSuffix(string(dump), "\r\n")); got != "+OK" {
		t.Fatal(got)
	}
	if got, want := d.Do("HEXPIRETIME", "copy", "FIELDS", "3", "a", "b", "c"), "*3 :2524600800 :-1 :-2"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	d.Do("HPEXPIRE", "h", "5", "FIELDS", "2", "a", "b")
	d.Advance(time.Second)
	if got := d.Do("DUMP", "h"); got != "$-1" {
		t.Errorf("DUMP of a hash whose fields have expired: %q", got)
	}
}
