package recovery

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/snapshot"
	"repld/test/support/faultfs"
	"repld/test/support/testlog"
)

// R19: the frames of a clock that was ahead and was corrected before the target are applied. The
// log after the target need not be readable, but that before it must.
func TestBuildToTimeWithDecreasingTimes(t *testing.T) {
	l := newLog(t, 40, 141, 142, 45, 46, 51, 52, 53)
	log := framesOf(t.Context(), slices.Delete(l.Frames, 7, 8)...)
	o := Options{FS: vfs.NewMem(), Dir: "/state"}
	s, err := Build(t.Context(), o, Empty(), log, Target{Time: time.Unix(50, 0)})
	must(t, err)
	if s.Applied().LSN != 6 || s.Metrics().Keys != 5 || !s.Point.Reached {
		t.Errorf("%d keys at %+v", s.Metrics().Keys, s.Point)
	}
	must(t, s.Close())
	if _, err := Build(t.Context(), o, Empty(), log, Target{Time: time.Unix(52, 0)}); !errors.Is(err, ErrLog) {
		t.Errorf("with a gap before the target: %v", err)
	}
}

func TestBuiltStateSurvivesAPowerCut(t *testing.T) {
	l, disk := newLog(t, 2, 3), faultfs.NewDisk()
	s, err := Build(t.Context(), Options{FS: disk, Dir: "/state"}, Empty(), framesOf(t.Context(), l.Frames...), Target{})
	must(t, err)
	defer s.Close()
	if at, err := kv.ReadPosition(disk.CrashOn(disk.Clock(), disk.Clock().Now(), faultfs.Nothing()), "/state"); at != l.End() {
		t.Errorf("the state is at %s: %v", at, err)
	}
}

func TestProgressIsThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []float64
		report := Progress(func(_ string, percent float64) { got = append(got, percent) }).Throttled()
		report("", 0.25)
		<-time.After(time.Second)
		for _, share := range []float64{0.5, 0.75, 1, 1.25} {
			report("", share)
		}
		if !slices.Equal(got, []float64{50, 100}) {
			t.Errorf("reported %v", got)
		}
	})
}

// Each batch would fit, but they are written together. That is no obstacle if they overwrite each
// other.
func TestSpaceCheckCountsUnflushedRecords(t *testing.T) {
	for keys, want := range map[int]error{4 * batchFrames: snapshot.ErrNoSpace, 1: nil} {
		l, disk := testlog.New(t, time.Unix(1, 0)), faultfs.NewDisk()
		for i := range 4 * batchFrames {
			key := make([]byte, 500)
			random := rand.NewChaCha8([32]byte{byte(i % keys), byte(i % keys >> 8)})
			_, _ = random.Read(key) // never fails
			l.Add(time.Unix(1, 0), testlog.Set(string(key)))
		}
		disk.SetCapacity(5 * batchFrames * l.Frames[batchFrames].Size() / 2)
		s, err := Build(t.Context(), Options{FS: disk, Dir: "/state"}, Empty(), framesOf(t.Context(), l.Frames...), Target{})
		if err == nil {
			err = s.Close()
		}
		if !errors.Is(err, want) {
			t.Errorf("%d keys: got %v, want %v", keys, err, want)
		}
	}
}
