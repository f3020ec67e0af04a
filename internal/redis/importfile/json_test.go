package importfile

import (
	"fmt"
	"strings"
	"testing"

	"repld/internal/kv"
	"repld/internal/redis/json"
	"repld/internal/redis/rdb"
)

func moduleSnapshot(id kv.ModuleID, data string) string {
	return snapshot(func(w *rdb.Writer) {
		w.WriteModuleValue([]byte("doc"), &rdb.Object{Module: id, Text: []byte(data)}, 9e12)
	})
}

func TestDocumentsOfBothEncodingsCanBeEdited(t *testing.T) {
	for id, data := range map[kv.ModuleID]string{json.ID: `{ "n": 1 }`, json.ID + 1: "\xa1\x61n\x01"} {
		requireSent(t, "-", moduleSnapshot(id, data)+encode("JSON.NUMINCRBY doc .n 9"), `0/doc={"n":10}@9000000000000`)
	}
}

func TestRemedyKeepsDocuments(t *testing.T) {
	for file, want := range map[string]string{
		moduleSnapshot(json.ID-3, `{}`):                                   "RedisJSON 2 or later, and run SAVE",
		moduleSnapshot(json.ID, `[2]`) + encode("JSON.DEL doc $[?(@>1)]"): "run BGREWRITEAOF",
	} {
		d, err := open(t, "-", file)
		if err != nil {
			t.Fatal(err)
		}
		if got := d.Summary.Remedy(); !strings.Contains(got, want) {
			t.Errorf("the remedy is %q, want %q", got, want)
		}
	}
}

func TestUnreadableModuleValuesAreNamed(t *testing.T) {
	for file, why := range map[string]string{
		moduleSnapshot(json.ID, `{"n":`): "bad data format",
		moduleSnapshot(json.ID+1, `{}`):  "CBOR",
		moduleSnapshot(json.ID+2, `{}`):  "value of the module ReJSON-RL",
		moduleSnapshot(3, `{}`):          "value of the module AAAAAAAAA",
	} {
		d, err := open(t, "-", file)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(d.Summary.Rejected); !strings.Contains(got, why) || !strings.Contains(got, `"doc"`) {
			t.Errorf("rejected %s, want %q", got, why)
		}
	}
}

// preamble returns a snapshot with one auxiliary field, and no checksum.
func preamble(field, version string) string {
	return fmt.Sprintf("REDIS0011\xfa%c%s%c%s\xff%s", len(field), field, len(version), version, make([]byte, 8))
}

func TestImportFollowsItsSource(t *testing.T) {
	const ttl = "@9000000000000"
	valkey, redis7 := preamble("valkey-ver", "9.1.0"), preamble("redis-ver", "7.4.0")
	draft := encode(`JSON.SET doc $ {"a":1}`, "PEXPIREAT doc "+ttl[1:])
	for _, x := range [][3]string{
		{valkey, "JSON.SET doc $ 2", "2@0"},
		{valkey, "JSON.MSET doc . 2", "2@0"},
		{valkey, "JSON.SET doc $.a 2", `{"a":2}` + ttl},
		{valkey, "JSON.DEL doc $.a", "{}" + ttl},
		{redis7, "JSON.SET doc $ 2", "2" + ttl},
		{redis7, "JSON.DEL doc $.a", "{}" + ttl},
		{preamble("redis-ver", "8.2.0"), "JSON.DEL doc $.a;JSON.SET doc $ 3 NX", "3@0"},
	} {
		requireSent(t, "-", x[0]+draft+encode(strings.Split(x[1], ";")...), "0/doc="+x[2])
	}
	for _, unknown := range []string{"", snapshot(func(*rdb.Writer) {})} {
		d, err := open(t, "-", unknown+draft+encode("JSON.SET doc $ 2"))
		if err != nil || !strings.Contains(fmt.Sprint(d.Summary.Rejected), "TTL") {
			t.Errorf("the import has guessed the TTL: %v", err)
		}
	}
}
