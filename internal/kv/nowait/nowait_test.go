package nowait

// These tests hold what the package assumes about Go and Pebble, so that an upgrade of either fails
// here first. The tables are in memory and have no descriptor, so every block outside the block
// cache counts as being on the disk.

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestModeStaysWithItsGoroutine(t *testing.T) {
	var all sync.WaitGroup
	for i := range 64 {
		all.Go(func() {
			want := i%2 == 0
			Set(want)
			for range 100 {
				runtime.Gosched() // it may continue on another thread
				if isNonblocking() != want {
					t.Errorf("goroutine %d has lost its mode", i)
					return
				}
			}
		})
	}
	all.Wait()
}

// The runtime reuses the memory of goroutines that have ended.
func TestNewGoroutinesAreBlocking(t *testing.T) {
	Set(true)
	defer Set(false)
	for range 1000 {
		mode := make(chan bool)
		go func() {
			was := isNonblocking()
			Set(true)
			mode <- was
		}()
		if <-mode {
			t.Fatal("a new goroutine is nonblocking")
		}
	}
}

const testRows = 1000

func testKey(i int) []byte { return fmt.Appendf(nil, "key %04d", i) }

// testDB is a database of one table with many blocks, of which none is cached.
type testDB struct {
	*pebble.DB
	fs         *FS
	beforeRead atomic.Pointer[func()] // called by each read that waits for the disk
}

func openTestDB(t *testing.T) *testDB {
	db := new(testDB)
	db.fs = Wrap(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if fn := db.beforeRead.Load(); fn != nil && op.Kind == errorfs.OpFileReadAt {
			(*fn)()
		}
		return nil
	})))
	open := func() {
		var err error
		db.DB, err = pebble.Open("db", &pebble.Options{
			FS:                          db.fs,
			DisableAutomaticCompactions: true,
			DisableTableStats:           true,
			Logger:                      testLogger{t},
			EventListener: &pebble.EventListener{
				DataCorruption:  func(i pebble.DataCorruptionInfo) { t.Errorf("taken for corruption: %v", i) },
				BackgroundError: func(err error) { t.Errorf("background error: %v", err) },
			},
		})
		must(t, err)
	}
	open()
	db.writeTable(t)
	must(t, db.Close())
	open()
	t.Cleanup(func() { must(t, db.Close()) })
	return db
}

func (db *testDB) writeTable(t *testing.T) {
	for i := range testRows {
		must(t, db.Set(testKey(i), []byte(strings.Repeat("v", 100)), pebble.NoSync))
	}
	must(t, db.Flush())
}

func (db *testDB) get(i int, nonblocking bool) error {
	Set(nonblocking)
	defer Set(false)
	_, closer, err := db.Get(testKey(i))
	if err != nil {
		return err
	}
	return closer.Close()
}

type testLogger struct{ *testing.T }

func (testLogger) Infof(string, ...any) {}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Pebble must read on the caller's goroutine, return the error unchanged, and not remember it.
func TestMissHasNoLastingEffect(t *testing.T) {
	db := openTestDB(t)
	must(t, db.get(0, false))
	for range 2 {
		if err := db.get(testRows-1, true); !errors.Is(err, ErrWouldBlock) {
			t.Fatalf("a block that is not cached: %v", err)
		}
	}
	must(t, db.get(testRows-1, false))
	before := db.fs.Reads()
	must(t, db.get(testRows-1, true))
	if n := db.fs.Reads() - before; n != 0 {
		t.Errorf("%d reads of a cached block", n)
	}
}

// Pebble must open a table on the goroutine that needs it first, with vfs.RandomReadsOption.
func TestOpeningATableBlocks(t *testing.T) {
	db := openTestDB(t)
	must(t, db.get(0, true))
	if db.fs.Reads() == 0 {
		t.Error("the table was read past the FS")
	}
}

func TestIteratorDoesNotWaitForAnotherReader(t *testing.T) {
	db := openTestDB(t)
	must(t, db.get(0, false))
	reading, resume, done := make(chan struct{}), make(chan struct{}), make(chan error)
	stall := sync.OnceFunc(func() {
		close(reading)
		<-resume
	})
	db.beforeRead.Store(&stall)
	go func() { done <- db.get(testRows-1, false) }()
	<-reading
	if !db.fs.Waiting() {
		t.Error("the stalled read is not reported")
	}

	it, err := db.NewIterWithContext(Context(), nil)
	must(t, err)
	Set(true)
	found := it.SeekGE(testKey(testRows - 1))
	Set(false)
	if found || !errors.Is(it.Error(), ErrWouldBlock) {
		t.Errorf("behind another reader: found %t, %v", found, it.Error())
	}
	close(resume)
	must(t, <-done)
	if !it.SeekGE(testKey(testRows / 2)) {
		t.Errorf("the same iterator, blocking: %v", it.Error())
	}
	must(t, it.Close())
}

func TestCompactionIgnoresTheCallersMode(t *testing.T) {
	db := openTestDB(t)
	db.writeTable(t)
	Set(true)
	defer Set(false)
	must(t, db.Compact(t.Context(), testKey(0), testKey(testRows), false))
	if m := db.Metrics(); m.Compact.Count == 0 || m.Levels[0].TablesCount != 0 {
		t.Errorf("no compaction has run:\n%s", m)
	}
}
