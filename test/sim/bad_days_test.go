//go:build integration

package sim

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"repld/test/support/testenv"
)

// measure runs a bad day with REPLD_SEED. REPLD_LOG=1 streams its log.
func measure(t *testing.T, day BadDay) Service {
	t.Helper()
	var verbose func(string)
	if os.Getenv("REPLD_LOG") != "" {
		verbose = func(line string) { fmt.Println(line) }
	}
	r := runInBubble(t, day.Config(envNumber(t, "REPLD_SEED", 1)), verbose)
	if r.Err != nil {
		t.Fatalf("%v\n%s", r.Err, r.Log)
	}
	t.Logf("%+v", r.Stats.Service)
	return r.Stats.Service
}

// R36: the limits lie between the figures with and without the automatic action that would apply.
func TestBadDays(t *testing.T) {
	const length = 2 * time.Minute
	for _, c := range []struct {
		name    string
		nodes   int
		harm    func(*badDay)
		short   bool // it also runs with -short
		acked   int  // at least
		oneCopy time.Duration
		epochs  int
		alarm   string
	}{
		{name: "flapping link", nodes: 2, harm: flappingLink, acked: 1100, oneCopy: length * 3 / 5},
		{name: "lossy link", nodes: 2, harm: lossyLink, acked: 100, oneCopy: length / 3, epochs: 3},
		{name: "pausing standby", nodes: 2, harm: pausingStandby, acked: 1100, oneCopy: length / 3},
		{name: "stuttering standby", nodes: 2, harm: stutteringStandby, acked: 1000},
		{name: "pausing link", nodes: 2, harm: pausingLink, acked: 900},
		{name: "bursts on the standby", nodes: 2, harm: burstsOnStandby, acked: 400,
			oneCopy: length / 3},
		{name: "bursts on the active", nodes: 3, harm: burstsOnFirstActive, acked: 800, epochs: 1},
		{name: "slow active", nodes: 3, harm: slowFirstActive, acked: 900, epochs: 1},
		{name: "slowness follows the role", nodes: 3, harm: slownessFollowsRole, short: true, acked: 200,
			epochs: 1, alarm: "the load is the cause"},
		{name: "hanging witness", nodes: 2, harm: hangingWitness, acked: 1150},
		{name: "full standby, half deleted", nodes: 2, harm: fullStandby(60), acked: 1150,
			oneCopy: length, alarm: "until its disk has space"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if !c.short {
				testenv.Long(t)
			}
			s := measure(t, BadDay{Nodes: c.nodes, Length: length, harm: c.harm})
			if s.Acked < c.acked || s.OneCopy > c.oneCopy || s.Epochs > c.epochs {
				t.Errorf("want %d writes, one copy for at most %v, and at most %d epochs",
					c.acked, c.oneCopy, c.epochs)
			}
			if s.NoFailover > max(c.oneCopy, length*2/3) {
				t.Error("a failover was impossible for most of the time")
			}
			if !strings.Contains(s.Alarms, c.alarm) {
				t.Errorf("no alarm says %q", c.alarm)
			}
		})
	}
}

// R36
func TestSwitchoverFromSlowDiskBeatsItsAbsence(t *testing.T) {
	testenv.Long(t)
	day := BadDay{Nodes: 3, Length: time.Minute, harm: slowFirstActive}
	with := measure(t, day)
	day.KeepsRole = true
	if without := measure(t, day); with.Acked < 2*without.Acked {
		t.Error("it does not double the writes")
	}
}

// checkWritesContinue runs a bad day on a pair, whose active must keep its role.
func checkWritesContinue(t *testing.T, harm func(*badDay), longestPause time.Duration) Service {
	t.Helper()
	s := measure(t, BadDay{Nodes: 2, Length: longestPause + 16*time.Second, harm: harm})
	if s.LongestPause > longestPause || s.Epochs > 0 {
		t.Error("writes did not continue")
	}
	return s
}

// pauseNearElection allows for one more election than the longest pauses that were seen.
const pauseNearElection = 18 * time.Second

// checkMedianPause is [checkWritesContinue] for a round trip within 100 ms of Raft's election
// timeout. A distant leader of the token log then steps down by chance, and can win again. Each
// time delays the change of the sync set by up to 7 s, and no seed fixes Raft's timers. So limit
// applies to the median of nine runs, and [pauseNearElection] to each. It returns the last run.
func checkMedianPause(t *testing.T, harm func(*badDay), limit time.Duration) Service {
	t.Helper()
	return checkMedian(t, limit, func() Service { return checkWritesContinue(t, harm, pauseNearElection) })
}

// checkMedian checks the median of the longest pauses of nine runs. It stops once that is decided,
// and returns the last run.
func checkMedian(t *testing.T, limit time.Duration, run func() Service) (s Service) {
	t.Helper()
	const majority = 5
	for within, above := 0, 0; within < majority; {
		s = run()
		if s.LongestPause <= limit {
			within++
		} else {
			above++
		}
		if above == majority {
			t.Fatalf("writes paused for more than %v in most runs", limit)
		}
	}
	return s
}

// R30
func TestActiveOutlastsChangingStandby(t *testing.T) {
	const ms = time.Millisecond
	t.Run("fails while returning", func(t *testing.T) {
		checkWritesContinue(t, standbyFailsWhileReturning, 9*time.Second)
	})
	t.Run("rising round trip", func(t *testing.T) {
		checkMedianPause(t, distantStandby(200*ms, 380*ms, 630*ms), 10*time.Second)
	})
}

// R14, R30: a standby is either in time for the lease or outside the sync set.
func TestWritesContinueAtEveryRoundTrip(t *testing.T) {
	const maxRoundTrip, raftElection = 400 * time.Millisecond, 600 * time.Millisecond
	all := []time.Duration{0, 200, 350, 399, 401, 445, 451, 465, 499, 520, 590, 650, 990, 1100, 2000}
	for _, ms := range testenv.Size([]time.Duration{465}, all) {
		roundTrip := ms * time.Millisecond
		t.Run(roundTrip.String(), func(t *testing.T) {
			check := checkWritesContinue
			if (roundTrip - raftElection).Abs() < 100*time.Millisecond {
				check = checkMedianPause
			}
			s := check(t, distantStandby(roundTrip), 9*time.Second)
			out := strings.Contains(s.Alarms, "is out until it answers")
			if out != (roundTrip > maxRoundTrip) {
				t.Errorf("the standby is out: %t", out)
			}
		})
	}
}

// R36: under load, a distant standby never has the latest record.
func TestDistantStandbyReturns(t *testing.T) {
	day := BadDay{Nodes: 2, Length: 15 * time.Second, harm: returningStandby(250 * time.Millisecond)}
	if s := measure(t, day); s.OneCopy == 0 || s.OneCopy > 6*time.Second {
		t.Error("the standby was never out, or did not return")
	}
}
