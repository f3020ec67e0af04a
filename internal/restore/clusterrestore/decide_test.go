package clusterrestore

import (
	"errors"
	"strings"
	"testing"
)

// R31: in every situation, a write is archived, recovered or given up, and a refusal has a remedy.
func TestNoWriteIsLostWithoutConsent(t *testing.T) {
	for situation := range 1 << 6 {
		has := func(bit int) bool { return situation&(1<<bit) != 0 }
		f := facts{node: "a", giveUp: []string{"b"}, sharded: has(0), joined: has(1), continuesSource: has(2)}
		if has(3) {
			f.unarchived = 5
		}
		if has(4) {
			f.unreadable = errors.New("damaged")
		}
		consent := has(5)
		if consent {
			f.giveUp = append(f.giveUp, "a")
		}
		recovered := f.sharded && !f.joined && f.continuesSource
		safe := f.unreadable == nil && (f.unarchived == 0 || recovered)
		switch lost, err := decide(f); {
		case safe && (err != nil || lost > 0):
			t.Errorf("%+v loses nothing, but got %d, %v", f, lost, err)
		case !safe && err == nil && (!consent || lost != f.unarchived):
			t.Errorf("%+v is accepted, and counts %d records", f, lost)
		case err != nil:
			if _, again := decide(followRemedy(f, err)); again != nil {
				t.Errorf("the remedy of %q ends in %q", err, again)
			}
		}
	}
}

func followRemedy(f facts, refusal error) facts {
	if _, names, found := strings.Cut(refusal.Error(), "--give-up "); found {
		f.giveUp = strings.Split(names, ",")
	} else if strings.Contains(refusal.Error(), "out of the data directory") {
		f.unarchived, f.unreadable = 0, nil
	}
	return f
}
