package migrate

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"

	"repld/internal/base/slots"
	"repld/internal/redis/rdb"
)

func TestShardedMarkGolden(t *testing.T) {
	golden, err := os.ReadFile("testdata/sharded-mark.json")
	if err != nil {
		t.Fatal(err)
	}
	var m migrationMark
	if err := json.Unmarshal(golden, &m); err != nil || !m.isPartialImport() || m.Sharded.offsets() != "f00d:14 beef:7" {
		t.Fatalf("%+v, %v", m, err)
	}
	if text, err := json.Marshal(m); err != nil || !bytes.Equal(text, bytes.TrimSpace(golden)) {
		t.Errorf("%s, %v", text, err)
	}
}

func TestKeyScope(t *testing.T) {
	loader := newModel(t).a.o.Loader()
	all, low := slots.All(), slots.NewSet(slots.Range{Last: 8191}) // low has the key b, but not a
	for _, test := range []struct {
		scope             keyScope
		db                int
		command           string
		admitted, refused bool
	}{
		{keyScope{}, 3, "flushall", true, false},
		{keyScope{group: all}, 0, "del a b", true, false},
		{keyScope{group: all}, 3, "del a", false, true},
		{keyScope{group: low}, 0, "del a", false, true},
		{keyScope{group: low, shard: all}, 0, "del b", true, false},
		{keyScope{group: low, shard: all}, 0, "del a", false, false},
		{keyScope{group: low, shard: all}, 0, "del b a", false, true},
		{keyScope{shard: low}, 0, "del a", false, true},
		{keyScope{shard: low}, 0, "flushall", false, true},
	} {
		admitted, err := test.scope.admitCommand(loader, command{test.db, bytes.Fields([]byte(test.command))})
		if admitted != test.admitted || (err != nil) != test.refused {
			t.Errorf("%+v: got %v, %v", test, admitted, err)
		}
	}
}

func TestLibrariesOfShardsMustAgree(t *testing.T) {
	var links shardLinks
	for i, code := range []string{"a\none", "a\none", "b\ntwo", "a\ntwo"} {
		if err := links.addLibraries([]rdb.Part{{Library: []byte("#!lua name=" + code)}}); (err != nil) != (i == 3) {
			t.Errorf("library %d: %v", i, err)
		}
	}
}
