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
	f.DumpName, f.Address = name, name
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
			f.must(f.claim().serve(5).Save(export(f.DumpName, 5)))
		}
	}
	store.requireText("aofs/*.rdb", "storequeue")
}

func TestRenamedSnapshotDoesNotLeaveDataBehind(t *testing.T) {
	f := newFixture(t).claim()
	f.serve(0)
	f.DumpName = "renamed"
	_, err := f.Locate()
	f.requireError(err, "echo renamed >"+f.join("repld.instance"))
	f.write("repld.instance", "\xef\xbb\xbfrenamed\r\n")
	if f.claim().IsFurtherInstance() {
		t.Error("it starts empty")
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
