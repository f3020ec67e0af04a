package migrate

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"repld/internal/base/slots"
	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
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

// Shards load concurrently, so each can pass its dry run before the other has committed.
func TestFunctionOfTwoShardsStopsImport(t *testing.T) {
	g := newModel(t)
	tm, ctx, leave := g.a.enterTerm(t.Context())
	defer leave()
	m := g.a.withNewOperationID(migrationMark{})
	g.do(func(x *kv.Txn) error { return storeMark(x, m) })
	loader := rdbconv.NewLoader(&commands.Shared{
		Table: commands.NewTable(commands.FunctionCommands()), MaxString: kv.MaxValueBytes,
		Scripts: &commands.Scripts{Limit: time.Minute, Log: func(int, string) {}},
	})
	var links shardLinks
	finish := func(library string) error {
		code := "#!lua name=" + library + "\nredis.register_function('f', function() return 1 end)"
		snapshot := &fileLoader{recordPipeline: tm.newPipeline(ctx, m), loader: loader, libraries: []rdb.Part{{Library: []byte(code)}}}
		return links.finishSnapshot(snapshot, func(*kv.Txn) error { return nil })
	}
	if err := errors.Join(finish("one"), finish("one")); err != nil {
		t.Fatal(err)
	}
	if err := finish("two"); !errors.As(err, new(*permanentError)) || !strings.Contains(err.Error(), "Function f already exists") {
		t.Errorf("got %v, want a permanent error that names the function", err)
	}
}
