package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/restore"
	"repld/internal/restore/builder"
	"repld/test/support/bubble"
	"repld/test/support/testlog"
	"repld/wal"
)

// secondOfLog returns a time of the logs in this file, which precede the simulated clock.
func secondOfLog(n int) time.Time { return time.Date(1999, 1, 1, 0, 0, n, 0, time.UTC) }

// heldStandby returns an archive of l, and a log-shipping standby that has applied some of its
// frames, and has received further ones.
func heldStandby(t *testing.T, l *testlog.Log, applied, received int) (*testNode, *archive.Archive) {
	dir := t.TempDir()
	l.Archive(dir, l.Frames[:applied]...)
	dr := newShippingCluster(t, dir, func(o *Options) { o.Ship.Every = time.Second })
	dr.start()
	z := dr.nodes["z"]
	await := func(at func() wal.Position, frames int) {
		until(t, func() error {
			if want := l.Frames[frames-1].End(); at() != want {
				return fmt.Errorf("z is at %s, want %s", at(), want)
			}
			return nil
		})
	}
	await(z.applied, applied)
	requireNoError(t, z.group.Hold.Begin("test"))
	l.Archive(dir, l.Frames[:received]...)
	await(z.logEnd, received)
	bubble.Settle()
	return z, l.Archive(dir, l.Frames...)
}

func plannedLSN(z *testNode, to admin.RestoreTarget) (wal.LSN, error) {
	req := admin.PromoteRequest{Plan: true, ToLSN: to.ToLSN, Before: to.Before, After: to.After, AfterTime: &to.Since}
	if !to.ToTime.IsZero() {
		req.ToTime = &to.ToTime
	}
	plan, err := z.promote(req)
	if err != nil {
		return 0, err
	}
	return plan.Moment.LSN, nil
}

func restoredLSN(t *testing.T, ar *archive.Archive, to admin.RestoreTarget) (wal.LSN, error) {
	if to.Before != "" {
		m, err := restore.FindMistake(t.Context(), ar, nil, to, nil)
		if err != nil {
			return 0, err
		}
		to.ToLSN = m.LSN - 1
	}
	r, err := builder.Run(t.Context(), builder.Options{
		FS: vfs.NewMem(), Archive: ar, Of: "shop", Cluster: "x", Node: "r", Dir: "/r", ToLSN: to.ToLSN, ToTime: to.ToTime,
	})
	return r.Position.LSN, err
}

// R19: a promotion and a restore choose the same record, wherever the node's own log ends.
func TestPromoteAndRestoreChooseTheSameLSN(t *testing.T) {
	type target = admin.RestoreTarget
	at, set, del := secondOfLog, testlog.Set, testlog.Del
	cases := []struct {
		name string
		to   target
		want wal.LSN // 0 for a refusal
	}{
		{"not expiry or eviction", target{Before: "DEL s:*"}, 8},
		{"only an expiry", target{Before: "DEL s:1"}, 0},
		{"only an eviction", target{Before: "DEL s:2"}, 0},
		{"a match that begins a frame", target{Before: "SET order"}, 7},
		{"after a match", target{Before: "DEL s:*", After: 9}, 13},
		{"since a time", target{Before: "DEL s:*", Since: at(50)}, 13},
		{"since, and dated too late", target{Before: "SET ahead", Since: at(50)}, 10},
		{"since, and older", target{Before: "SET corrected", Since: at(50)}, 0},
		{"an LSN inside a frame", target{ToLSN: 9}, 9},
		{"the last LSN", target{ToLSN: 15}, 15},
		{"an LSN after the end", target{ToLSN: 16}, 0},
		{"the time of a frame", target{ToTime: at(30)}, 7},
		{"a clock that was ahead, and one set back", target{ToTime: at(50)}, 12},
		{"a time before the log", target{ToTime: at(0)}, 0},
		{"a time before a frame from the future", target{ToTime: at(200)}, 0},
	}
	for _, received := range []int{1, 6, 10} {
		bubble.Run(t, fmt.Sprint(received, " frames in the log"), func(t *testing.T) {
			l := testlog.New(t, at(1))
			l.Add(at(10), set("s:1"), set("s:2"), set("s:3"), set("s:4")) // LSN 2 to 5
			l.Add(at(20), del("s:1", (*kv.Txn).MarkExpiry))
			l.Add(at(30), del("s:2", (*kv.Txn).MarkEviction))
			l.Add(at(40), set("order"), del("s:3"), set("later")) // LSN 8 to 10
			l.Add(at(141), set("ahead"))
			l.Add(at(45), set("corrected"))
			l.Add(at(51), set("after"))
			l.Add(at(35), del("s:4"))
			l.Add(time.Now().Add(time.Hour), set("future"))
			z, ar := heldStandby(t, l, 1, received)
			for _, c := range cases {
				promoted, promoteErr := plannedLSN(z, c.to)
				restored, restoreErr := restoredLSN(t, ar, c.to)
				if promoted != c.want || restored != c.want || (promoteErr == nil) != (c.want != 0) {
					t.Errorf("%s: promote chose %d (%v), and restore %d (%v), want %d",
						c.name, promoted, promoteErr, restored, restoreErr, c.want)
				}
			}
			if z.logEnd() != l.Frames[received-1].End() {
				t.Errorf("the log has grown to %s", z.logEnd())
			}
		})
	}
}

// A promotion refuses the targets that a restore would not take, and each remedy proceeds (R24).
func TestPromotionRefusesDoubtfulTargets(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		type request = admin.PromoteRequest
		at := secondOfLog
		l := testlog.New(t, at(1))
		l.Add(at(10), testlog.Set("u:1"), testlog.Set("u:2"), testlog.Set("s"))
		l.Add(at(20), testlog.Del("u:1")) // LSN 5, the last that is applied
		l.Add(at(21), testlog.Del("u:2"))
		l.Add(at(30), func(x *kv.Txn) error { return x.StoreSetting("import", "{}") })
		l.Add(at(40), func(x *kv.Txn) error { return x.DropSetting("import") })
		l.Add(at(50), testlog.Del("s", (*kv.Txn).MarkExpiry), testlog.Set("u:3"))
		z, _ := heldStandby(t, l, 3, len(l.Frames))
		for _, c := range []struct {
			req          request
			reason, says string
		}{
			{request{Before: "DEL u:*", AfterTime: new(at(15))}, "target-applied", "--after 5"},
			{request{Before: "DEL u:*", AfterTime: new(at(15)), After: 5}, "", `del "s" (expiry)`},
			{request{Before: "DEL u:*"}, "", "up to LSN 5 are not searched"},
			{request{ToLSN: 7}, "partial-import", "--allow-data-loss"},
			{request{ToLSN: 7, AllowDataLoss: true}, "", "inside an import"},
			{request{ToLSN: 8}, "", ""},
			{request{ToTime: new(at(20)), Ago: "10m"}, "", ""},
			{request{ToTime: new(at(20)), Ago: "10m", AcceptCut: true}, "", ""},
			{request{ToTime: new(at(21)), Ago: "600s", AcceptCut: true}, "later-than-plan", "--to-lsn 5"},
			{request{ToTime: new(time.Now().Add(time.Hour))}, "target-not-reached", "--to-lsn 10"},
			{request{ToLSN: 10}, "", ""},
			{request{Before: "ANY u:*", Ago: "1h"}, "", ""},
			{request{Before: "ANY u:*", Ago: "1h", After: 6, AcceptCut: true}, "later-than-plan", "add --plan"},
			{request{Before: "ANY u:*", Ago: "1h", After: 6}, "", ""},
			{request{Before: "ANY u:*", Ago: "1h", After: 6, AcceptCut: true}, "", ""},
			{request{ToLSN: 5, AcceptCut: true}, "", ""},
			{request{ToTime: new(at(21)), Ago: "9m", AcceptCut: true}, "", ""},
		} {
			c.req.Plan = true
			r, err := z.promote(c.req)
			said := fmt.Sprint(err, r.Notes, r.Moment)
			if admin.ReasonOf(err) != c.reason || r.Allowed != (c.reason == "") || !strings.Contains(said, c.says) {
				t.Errorf("%+v: %s", c.req, said)
			}
		}
	})
}

func TestPlanOfRollbackSurvivesRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, laggedC)
		c.nodes["a"].mustSet("good")
		c.waitSettled("a")
		c.nodes["c"].mustPromote(admin.PromoteRequest{ToTime: new(time.Now()), Ago: "0s", Plan: true})
		c.stop("c")
		c.start("c")
		c.nodes["a"].del(t, "good")
		c.waitSettled("a")
		_, err := c.nodes["c"].promote(admin.PromoteRequest{ToTime: new(time.Now()), Ago: "0s", AcceptCut: true})
		if admin.ReasonOf(err) != "later-than-plan" {
			t.Errorf("got %v", err)
		}
	})
}
