package rules

import (
	"errors"
	"strings"
	"testing"
)

// R31: in every situation, a write is archived, recovered or given up, and a refusal has a remedy.
func TestNoWriteIsLostWithoutConsent(t *testing.T) {
	for situation := range 1 << 6 {
		has := func(bit int) bool { return situation&(1<<bit) != 0 }
		f := LocalCopy{Node: "a", GiveUp: []string{"b"}, Sharded: has(0), Joined: has(1), ContinuesSource: has(2)}
		if has(3) {
			f.Unarchived = 5
		}
		if has(4) {
			f.Unreadable = errors.New("damaged")
		}
		consent := has(5)
		if consent {
			f.GiveUp = append(f.GiveUp, "a")
		}
		recovered := (f.Sharded || !consent) && !f.Joined && f.ContinuesSource
		safe := f.Unreadable == nil && (f.Unarchived == 0 || recovered)
		switch lost, err := f.MayVacate(); {
		case safe && (err != nil || lost):
			t.Errorf("%+v loses nothing, but got %t, %v", f, lost, err)
		case !safe && err == nil && (!consent || !lost):
			t.Errorf("%+v is accepted, and gives up writes: %t", f, lost)
		case err != nil:
			if _, again := followRemedy(f, err).MayVacate(); again != nil {
				t.Errorf("the remedy of %q ends in %q", err, again)
			}
		}
	}
}

func followRemedy(f LocalCopy, refusal error) LocalCopy {
	if _, names, found := strings.Cut(refusal.Error(), "--give-up "); found {
		f.GiveUp = strings.Split(names, ",")
	} else if strings.Contains(refusal.Error(), "out of the data directory") {
		f.Unarchived, f.Unreadable = 0, nil
	}
	return f
}
