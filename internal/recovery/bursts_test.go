package recovery

import (
	"slices"
	"testing"
	"time"

	"repld/internal/operate/admin"
)

func matchAt(second int, effects uint64) admin.Burst {
	at := time.Unix(int64(second), 0)
	return admin.Burst{First: at, Last: at, Records: 1, Effects: effects, Peak: effects, PeakTime: at}
}

func TestMatchesAreFarApartAfterPauseOrMinute(t *testing.T) {
	for _, c := range []struct {
		matches, pause int
		want           bool
	}{{1, 0, false}, {13, 5, false}, {2, 6, true}, {62, 1, true}} {
		var all Bursts
		for i := range c.matches {
			all.Add(matchAt(i*c.pause, 1))
		}
		if all.AreFarApart() != c.want {
			t.Errorf("%+v: %+v", c, all)
		}
	}
}

func TestBurstsKeepFirstLargestAndLast(t *testing.T) {
	kept := []admin.Burst{matchAt(0, 1), matchAt(10, 2000), matchAt(9999, 1)}
	all := Bursts(slices.Clone(kept[:2]))
	for second := 20; second < 9000; second += 10 {
		all.Add(matchAt(second, 2))
	}
	all.Add(kept[2])
	if len(all) != maxBursts || !slices.Equal(append(all[:2:2], all[maxBursts-1]), kept) {
		t.Errorf("%+v", all)
	}
}

func TestMistakeAmongRoutineMatchesIsShownButNotGuessed(t *testing.T) {
	var all Bursts
	for second := range 100 {
		all.Add(matchAt(second, 1))
	}
	mistake := matchAt(100, 400)
	all.Add(mistake)
	if _, ok := all.Largest(); ok || all[0].PeakTime != mistake.First {
		t.Errorf("%+v has a largest burst: %t", all, ok)
	}
	for i, want := range []bool{true, false} {
		all.Add(matchAt(200+10*i, 900))
		if largest, ok := all.Largest(); ok != want || largest != all[1] {
			t.Errorf("the largest of %+v is %+v: %t", all, largest, ok)
		}
	}
}
