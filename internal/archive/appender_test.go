package archive

import (
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"repld/wal"
)

// appenderTest has an Appender on a folder, and plays another writer.
type appenderTest struct {
	*testing.T
	log *Appender
	end wal.Position
}

// newAppenderTest stores one chunk, and gives the folder a time that the next one changes.
func newAppenderTest(t *testing.T) *appenderTest {
	a, err := Open(t.Context(), Options{URL: "file://" + t.TempDir(), Cluster: "shop", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	x := &appenderTest{T: t, log: a.NewAppender()}
	x.upload()
	x.setModified(time.Unix(1, 0))
	return x
}

// upload stores the next chunk, and checks that exactly the given ones were found before.
func (x *appenderTest) upload(want ...wal.Position) {
	x.Helper()
	others, err := x.log.Others(x.Context(), x.end.LSN+1)
	if err != nil {
		x.Fatal(err)
	}
	if !slices.EqualFunc(others, want, func(c Chunk, end wal.Position) bool { return c.End == end }) {
		x.Fatalf("after %s, found %v: want the chunks that end at %v", x.end, others, want)
	}
	c, err := x.log.PutFrames(x.Context(), frames(x.T, x.end, 1, 1))
	if err != nil {
		x.Fatal(err)
	}
	x.end = c.End
}

// putRival stores other records after a position, and leaves the folder with the given time.
func (x *appenderTest) putRival(after wal.Position, modified time.Time) (end wal.Position) {
	c, err := x.log.archive.PutFrames(x.Context(), frames(x.T, after, 2, 1))
	if err != nil {
		x.Fatal(err)
	}
	x.setModified(modified)
	return c.End
}

func (x *appenderTest) setModified(to time.Time) {
	if err := os.Chtimes(x.log.folder, time.Time{}, to); err != nil {
		x.Fatal(err)
	}
}

func TestAppenderFindsRivalBeforeItsNextUpload(t *testing.T) {
	x := newAppenderTest(t)
	x.upload()
	x.upload(x.putRival(x.end, time.Unix(2, 0)))
	x.upload()
}

func TestAppenderFindsRivalThatWroteDuringAnUpload(t *testing.T) {
	x := newAppenderTest(t)
	before := x.end
	x.upload()
	x.upload(x.putRival(before, time.Unix(2, 0)))
}

func TestAppenderFindsChunkThatWasAheadOfIt(t *testing.T) {
	x := newAppenderTest(t)
	rival := x.putRival(frames(t, x.end, 1, 1)[0].End(), time.Unix(2, 0))
	x.upload()
	x.upload(rival)
}

// That the hidden chunk is missed at first shows that the folder is not listed.
func TestAppenderListsUnchangedFolderOnlyAtIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newAppenderTest(t)
		x.upload()
		hidden := x.putRival(x.end, modificationTime(x.log.folder))
		x.upload()
		early := x.log.IsListingDue()
		synctest.Sleep(relistInterval)
		if early || !x.log.IsListingDue() {
			t.Error("a listing must become due after the interval, also without a further upload")
		}
		x.upload(hidden)
	})
}

func TestAppenderListsFolderWhoseTimeDoesNotAdvance(t *testing.T) {
	x := newAppenderTest(t)
	// Watching another folder models a share whose modification times never change.
	x.log.folder = t.TempDir()
	x.upload()
	x.upload(x.putRival(x.end, modificationTime(x.log.folder)))
}
