package redisdir

import (
	"os"
	"testing"
)

func (f fixture) claim() fixture {
	f.t.Helper()
	d, err := f.Claim()
	f.must(err)
	return fixture{d, f.t}
}

func (f fixture) sibling(name string) fixture {
	f.DumpName = name
	return f
}

func TestInstancesNeverShareData(t *testing.T) {
	cache := newFixture(t).sibling("cache")
	store := cache.sibling("store")
	store.AppendOnly = true
	store, cache = store.claim(), cache.claim() // before either has data
	if store.Data() != store.join("repld") || cache.Data() == store.Data() {
		t.Fatal(store.Data(), cache.Data())
	}
	store.serve(0)
	queue := store.sibling("queue")
	_, err := queue.Locate()
	queue.requireError(err, "another appendfilename")
	queue.AOFName = "log.queue"
	for range 2 {
		for _, f := range []fixture{store, cache, queue} {
			f.must(f.claim().serve(5).Save(both, export(f.DumpName, 5)))
		}
	}
	store.requireText("aofs/*.rdb", "storequeue")
}

func TestOperatorMayNameTheOwner(t *testing.T) {
	f := newFixture(t).claim()
	f.serve(0)
	f.DumpName = "renamed"
	for _, text := range []string{"\xef\xbb\xbfrenamed\r\n", "renamed \n", "\trenamed"} {
		f.write("repld.instance", text)
		if f.claim().IsFurtherInstance() {
			t.Errorf("with %q, it starts empty", text)
		}
	}
}

func TestDataWithoutOwnerIsNotTakenInDoubt(t *testing.T) {
	imported := newFixture(t, "dump")
	imported.start("loads")
	assumed := newFixture(t, "repld/identity")
	_, err := assumed.Open(Node{End: 5, SizeLimitChanged: true})
	assumed.requireError(err, "another maxmemory")
	assumed.serve(5)
	for _, f := range []fixture{imported, assumed} {
		cache := f.sibling("cache")
		_, err := cache.Claim()
		f.requireError(err, "mkdir "+f.join("repld-cache"))
		f.must(os.Mkdir(f.join("repld-cache"), 0o700))
		if !cache.claim().IsFurtherInstance() || f.claim().IsFurtherInstance() {
			t.Error("the data has changed its owner")
		}
	}
}

func TestInstanceWithSameSnapshotNameIsRefused(t *testing.T) {
	cache := newFixture(t).sibling("dump")
	store := cache
	store.AppendOnly = true
	store.Purpose = "saves=false maxmemory= policy="
	store.claim().serve(0)
	cache.Purpose = "saves=false maxmemory=9 policy=allkeys-lru"
	_, err := cache.claim().open(5)
	cache.requireError(err, "set another dbfilename")
	cache.sibling("cache").claim().serve(0)
	cache.write("repld.instance", "dump\n")
	cache.claim().serve(5)
}

func TestAOFOfAnotherRedisIsLeftAlone(t *testing.T) {
	f := newFixture(t, manifest, "dump")
	f.serve(5)
	f.write("aofs/log.1.incr.aof", "written by the other")
	f.start("set another appendfilename")
	f.AOFName = "unused"
	f.serve(5)
	f.write("dump", "new")
	f.start("move dump and repld/redis-files out of")
}

func TestInstanceWithoutAOFLeavesThatOfOthers(t *testing.T) {
	first := newFixture(t, manifest, "dump").claim()
	first.write("second", "other")
	first.serve(5)
	second := first.sibling("second").claim()
	second.serve(5)
	first.must(first.serve(6).Stamp())
	first.write("log.load", "")
	second.start("starts")
	second.serve(6)
	second.AppendOnly, second.AOFName = true, "own"
	second.must(second.serve(6).Save(both, export("saved", 6)))
	first.requireText(manifest, "old")
}

func TestSnapshotMayBeRenamedWithItsInstance(t *testing.T) {
	f := newFixture(t, "dump").claim()
	f.serve(5)
	f.must(os.Rename(f.join("dump"), f.join("renamed")))
	f.DumpName = "renamed"
	f.claim().start("may have newer data")
	f.write("repld.instance", "renamed\n")
	f.claim().serve(6)
	f.claim().serve(7)
}
