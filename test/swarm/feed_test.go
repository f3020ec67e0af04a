//go:build e2e

package swarm

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// feedCopy builds contents from the change feed, as docs/reference/change-feed.md describes it.
type feedCopy struct {
	source *server
	id     string
	keys   contents
}

func newFeedCopy(source *server) *feedCopy {
	return &feedCopy{source: source, id: text(source.do(0, "REPLD.POSITION")), keys: contents{}}
}

// catchUp applies all new entries, and then reads the keys whose values they omit.
func (f *feedCopy) catchUp() {
	for {
		reply := f.source.do(0, "XREAD", "STREAMS", "repld:log@*:*", f.id)
		if err, failed := reply.(error); failed {
			f.source.t.Fatal(err)
		}
		if reply == nil {
			break
		}
		for _, entry := range items(items(items(reply)[0])[1]) {
			f.id = text(items(entry)[0])
			f.apply(pairs(texts(items(entry)[1])))
		}
	}
	for n, v := range f.keys {
		if v["omitted"] != "" || v["type"] == "stream" {
			f.keys[n] = f.source.value(n)
		}
	}
}

func (f *feedCopy) apply(entry value) {
	db, _ := strconv.Atoi(entry["db"]) // a mark has none
	n := name{db, entry["key"]}
	switch entry["op"] {
	case "del":
		delete(f.keys, n)
	case "flush":
		maps.DeleteFunc(f.keys, func(n name, _ value) bool { return n.db == db })
	case "swap":
		swapped := contents{}
		for n, v := range f.keys {
			swapped[name{databases - 1 - n.db, n.key}] = v
		}
		f.keys = swapped
	case "set":
		f.keys[n] = value{}
		f.keys[n].change(entry)
	case "change":
		if f.keys[n] == nil {
			f.source.t.Errorf("the feed changes %v, which does not exist", n)
			return
		}
		f.keys[n].change(entry)
	}
}

func (v value) change(entry value) {
	for field, content := range entry {
		switch {
		case field[0] == '-':
			delete(v, "+"+field[1:])
		case !slices.Contains([]string{"op", "db", "key", "time_ms"}, field):
			v[field] = content
		}
	}
}

// Transactions in which the rows alone mislead, and which random workloads seldom draw.
func TestFeedOfTransactions(t *testing.T) {
	source := startSingle(t, shortDir(t), "")
	source.await("DEL", "nothing")
	feed, long := newFeedCopy(source), strings.Repeat("x", 600)
	for _, commands := range [][][]string{
		{{"RPUSH", "list", long, long, long}, {"LPOP", "list"}},
		{{"HSET", "hash", "a", long, "b", long}},
		{{"MOVE", "hash", "1"}, {"SET", "hash", "replaced"}},
	} {
		source.run(step{commands: commands})
		feed.catchUp()
	}
	check(t, diff(feed.keys, source.contents()))
}
