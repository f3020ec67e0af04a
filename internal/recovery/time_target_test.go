package recovery

import (
	"testing"
	"time"

	"repld/internal/base/latetime"
	"repld/wal"
)

// R19: a target time is also found in a log whose times decrease.
func TestTimeTarget(t *testing.T) {
	for name, c := range map[string]struct {
		first wal.LSN
		times []int64 // the target is 50
		want  string  // by, dated after or after the target
	}{
		"increasing":                   {1, []int64{49, 50, 51, 52}, "bbda"},
		"ahead, corrected before it":   {1, []int64{40, 141, 143, 45, 49, 51, 53}, "bddbbda"},
		"ahead, corrected after it":    {1, []int64{40, 141, 143, 55}, "bddd"},
		"ahead, corrected too far":     {1, []int64{40, 7240, 7243, 42, 49, 51}, "bddbbd"},
		"ahead twice":                  {1, []int64{10, 111, 131, 35, 236, 40}, "bddbdb"},
		"ahead from the start":         {1, []int64{141, 45}, "db"},
		"unknown predecessor":          {7, []int64{141, 45}, "aa"},
		"set back before it":           {1, []int64{40, 10, 11, 45, 60}, "bbbbd"},
		"set back after it":            {1, []int64{48, 51, 20, 49}, "bdaa"},
		"set back twice":               {1, []int64{48, 10, 51, 20}, "bbda"},
		"no room for the later frames": {1, []int64{40, 51, 59, 45}, "bdda"},
	} {
		target := TimeTarget{Time: time.Unix(50, 0)}
		var got []byte
		for i, at := range c.times {
			f := &wal.Frame{Header: wal.Header{First: c.first + wal.LSN(i), Time: time.Unix(at, 0)}}
			got = append(got, "bda"[target.Place(f)])
		}
		if string(got) != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// R19: after a clock was ahead, frames that are dated after the target may be older than it.
func TestTimeTargetBeforeFutureFrame(t *testing.T) {
	for now, refused := range map[int64]bool{60: true, 7200: false, 9000: false} {
		target := TimeTarget{Time: time.Unix(50, 0)}
		for i, at := range []int64{40, 7240, 7241} {
			target.Place(&wal.Frame{Header: wal.Header{First: wal.LSN(i + 1), Time: time.Unix(at, 0)}})
		}
		if err := target.Check(time.Unix(now, 0)); (err != nil) != refused {
			t.Errorf("at %d: %v", now, err)
		}
	}
}

// R19: a clock was two hours ahead from 41 to 43. Long after that, no target drops a record that
// was written before it.
func TestTimeTargetAmongLateFrames(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	late := func(s int64) time.Time { return latetime.Mark(at(s)) }
	dates := []time.Time{at(34), at(36), at(40), at(7241), late(7243), late(9000), at(15000), at(16000)}
	for to, refused := range map[int64]bool{35: false, 50: true, 8000: true, 15500: false} {
		target := TimeTarget{Time: at(to)}
		for i, date := range dates {
			target.Place(&wal.Frame{Header: wal.Header{First: wal.LSN(i + 1), Time: date}})
		}
		if err := target.Check(at(99000)); (err != nil) != refused {
			t.Errorf("target %d: %v", to, err)
		}
	}
}
