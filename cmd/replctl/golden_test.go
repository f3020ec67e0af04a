//go:build integration

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/wal"
)

// fakeCluster is a node with fixed responses. A transcript selects one by name.
type fakeCluster struct {
	status  admin.ClusterStatus
	promote func(admin.PromoteRequest) (admin.PromoteResult, error)
	verify  admin.VerifyResult
}

func at(epoch wal.Epoch, lsn wal.LSN) wal.Position {
	return wal.Position{Epoch: epoch, LSN: lsn, Hash: wal.Hash(0xabc000 + uint64(lsn))}
}

// healthy returns a three-node cluster: a is active, b is in sync, and c applies a minute late.
func healthy() admin.ClusterStatus {
	set := wal.SyncSet{Version: 3, Members: []string{"b", "c"}, K: 1}
	return admin.ClusterStatus{
		Cluster: "shop", ReportedBy: "b", Epoch: 2, Active: "a", Sync: set,
		Nodes: []admin.NodeStatus{
			{Node: "a", Role: "active", Mode: "hot", Epoch: 2, Durable: at(2, 1204), End: at(2, 1204), Committed: 1204, Applied: at(2, 1204), Voter: true,
				Standbys: []admin.Standby{{Node: "b", State: "stream", InSync: true}, {Node: "c", State: "stream", InSync: true}}},
			{Node: "b", Role: "standby", Mode: "hot", Epoch: 2, Durable: at(2, 1204), Committed: 1203, Applied: at(2, 1203), Source: "a", Link: "stream", Voter: true},
			{Node: "c", Role: "standby", Mode: "lagged", ApplyDelay: time.Minute, Epoch: 2, Durable: at(2, 1190), Committed: 1190, Applied: at(2, 800), Source: "a", Link: "stream",
				Voter: true, Lag: admin.Lag{Records: 14, Bytes: 3000, Seconds: 0.2, ApplyRecords: 390, ApplySeconds: 60}},
		},
		AtRisk: admin.DataAtRisk{Lossless: []string{"b"}, Known: true, Statement: "none"},
	}
}

func fakeClusters() map[string]*fakeCluster {
	degraded := healthy()
	degraded.Nodes[2] = admin.NodeStatus{Node: "c", Mode: "lagged", Error: "no answer"}
	degraded.Nodes[0].Degraded = "1 of 2 standbys is in the sync set"
	degraded.Nodes[0].Diverged = 1
	degraded.Alarms = []string{"c has not been heard of for 12 s"}
	headless := healthy()
	headless.Active, headless.Nodes[0].Role = "", "standby"
	headless.Nodes[0].Standbys = nil
	headless.AtRisk = admin.DataAtRisk{}
	followed := healthy()
	followed.TakeOver, followed.AtRisk.Promotable = &admin.TakeoverForecast{Enabled: true, Successors: []string{"b", "c"}}, []string{"b", "c"}
	alone := healthy()
	alone.TakeOver = &admin.TakeoverForecast{Enabled: true, Why: []string{"b waits for a person: its failover.mode is manual; write automatic there"}}
	alone.Alarms = []string{"if a died now, nobody would take over: " + alone.TakeOver.Why[0]}
	manual := healthy()
	manual.TakeOver = &admin.TakeoverForecast{Why: []string{"b would refuse: its hook pre_promote cannot be run"}}
	promoted := admin.PromoteResult{Node: "b", Allowed: true, Epoch: 3, Previous: 2, From: at(2, 1204), Sync: wal.SyncSet{Members: []string{"a", "c"}, K: 1},
		Replay: 1, ReplaySec: 0.01, Have: []string{"b", "c"}, Missing: []string{"a: no answer"}, Millis: 41.6}
	refused := promoted
	refused.Allowed, refused.Have, refused.Missing = false, []string{"b"}, []string{"a: no answer", "c: no answer"}
	refused.Reasons = []string{"1 of 2 members of the sync set answered, 2 are needed", "the last active, a, did not answer"}
	for _, fact := range refused.Reasons {
		refused.Refusals = append(refused.Refusals, admin.Refusal{
			Fact: fact, Remedy: "start or reconnect the missing nodes, then try again", Overridable: true,
		})
	}
	already := promoted
	already.Already = true
	verified := admin.VerifyResult{OK: true, Mark: at(2, 1210), Nodes: []admin.NodeDigest{
		{Node: "a", Position: at(2, 1210), Digest: 0x1122334455667788, Rows: 1000, Bytes: 123456},
		{Node: "b", Position: at(2, 1210), Digest: 0x1122334455667788, Rows: 1000, Bytes: 123456}}}
	differs := admin.VerifyResult{Mark: at(2, 1210), Nodes: append([]admin.NodeDigest(nil), verified.Nodes...), Notes: []string{"c was not reached"}}
	differs.Nodes[1].Digest = 0x99
	differs.Nodes = append(differs.Nodes, admin.NodeDigest{Node: "c", Error: "no answer"})
	return map[string]*fakeCluster{
		"followed": {status: followed}, "alone": {status: alone}, "manual": {status: manual},
		"healthy": {status: healthy(), verify: verified, promote: func(r admin.PromoteRequest) (admin.PromoteResult, error) {
			out := promoted
			out.Plan = r.Plan
			return out, nil
		}},
		"degraded": {status: degraded, verify: differs, promote: func(admin.PromoteRequest) (admin.PromoteResult, error) { return already, nil }},
		"headless": {status: headless, promote: func(r admin.PromoteRequest) (admin.PromoteResult, error) {
			out := refused
			out.Plan = r.Plan
			if r.AllowDataLoss {
				out.Allowed, out.LossSummary = true, "acknowledged writes after LSN 1204 may be lost, how many is not known"
				return out, nil
			}
			if r.Plan {
				return out, nil
			}
			return out, &admin.Error{Code: admin.CodeRefused, Message: "too few nodes answered"}
		}},
	}
}

// server returns the admin API of the node, which runs every request itself.
func (s *fakeCluster) server() *admin.Server {
	api := admin.NewServer(admin.Options{Active: func() bool { return true }})
	admin.Status.Handle(api, s.Status)
	answerLocally(admin.Promote).Handle(api, s.Promote)
	answerLocally(admin.HoldReplay).Handle(api, s.Hold)
	answerLocally(admin.Demote).Handle(api, s.Demote)
	admin.Switchover.Handle(api, s.Switchover)
	admin.Verify.Handle(api, s.Verify)
	admin.DivergedSuffixes.Handle(api, s.DivergedSuffixes)
	admin.EpochHistory.Handle(api, s.History)
	admin.LogFrames.Handle(api, func(context.Context, admin.LogRange) ([]admin.LogFrame, error) {
		return nil, errors.New("not here")
	})
	admin.HandleReady(api, func() error { return nil })
	admin.HandleEvents(api, s.Events)
	return api
}

// answerLocally returns op without its forwarding, so that one fake stands for all nodes.
func answerLocally[Req, Res any](op admin.Op[Req, Res]) *admin.Op[Req, Res] {
	op.RunsOn = admin.ReceivingNode
	return &op
}

func (s *fakeCluster) Status(context.Context, admin.Scope) (admin.ClusterStatus, error) {
	return s.status, nil
}
func (s *fakeCluster) Promote(_ context.Context, r admin.PromoteRequest, emit func(admin.Event)) (admin.PromoteResult, error) {
	if !r.Plan {
		emit(admin.Event{Message: "asking b, c"})
		emit(admin.Event{Message: "replaying", Percent: 50})
	}
	if r.After > 0 {
		return admin.PromoteResult{}, &admin.Error{Code: admin.CodeUsage, Message: fmt.Sprintf("no record behind LSN %d is %q", r.After, r.Before)}
	}
	out, err := s.promote(r)
	if r.IsPointInTime() {
		out.Moment = &admin.RecoveryTarget{At: at(2, 1200), LSN: 1200, Time: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC), Why: "before CLEAR", Quarantined: 4, Applied: at(2, 800), Held: true}
	}
	return out, err
}
func (s *fakeCluster) Hold(_ context.Context, r admin.HoldReplayRequest, _ func(admin.Event)) (admin.HoldReplayResult, error) {
	return admin.HoldReplayResult{Node: r.Node, Hold: &admin.ReplayHold{Reason: r.Reason}}, nil
}
func (s *fakeCluster) Demote(context.Context, admin.DemoteRequest, func(admin.Event)) (admin.None, error) {
	return admin.None{}, nil
}
func (s *fakeCluster) Switchover(_ context.Context, r admin.SwitchoverRequest, _ func(admin.Event)) (admin.PromoteResult, error) {
	if s.status.Active == "" {
		return admin.PromoteResult{}, &admin.Error{Code: admin.CodeNoActive, Message: "there is no active to hand over from: use promote"}
	}
	next := &admin.ScheduledSwitchover{At: r.At, From: "a", To: r.To, Reason: r.Reason}
	switch {
	case r.Cancel && s.status.Active == "a":
		next.At = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
		return admin.PromoteResult{Scheduled: next}, nil
	case r.Cancel:
		return admin.PromoteResult{}, nil
	case !r.At.IsZero():
		return admin.PromoteResult{Node: r.To, Allowed: true, Scheduled: next, Already: r.To == "c"}, nil
	}
	return s.promote(admin.PromoteRequest{Node: r.To, Plan: r.Plan})
}
func (s *fakeCluster) Verify(context.Context, admin.VerifyRequest, func(admin.Event)) (admin.VerifyResult, error) {
	return s.verify, nil
}
func (s *fakeCluster) DivergedSuffixes(context.Context, admin.None) ([]admin.DivergedSuffix, error) {
	if s.status.Nodes[0].Diverged == 0 {
		return nil, nil
	}
	return []admin.DivergedSuffix{{Node: "a", Name: "1-1205-1230", Path: "/none", From: at(1, 1204), To: at(1, 1230), Records: 26, Bytes: 4096, Reason: "not in epoch 2 of b",
		Time: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)}}, nil
}

// Events returns a role change, three alarms and another role change, and no later events.
func (s *fakeCluster) Events(seq uint64, limit int) ([]events.Event, <-chan struct{}) {
	all := []events.Event{{Seq: 1, Kind: "role", Msg: "standby"}, {Seq: 2, Kind: "alarm", Msg: "one"}, {Seq: 3, Kind: "alarm", Msg: "two"}, {Seq: 4, Kind: "alarm", Msg: "three"}, {Seq: 5, Kind: "role", Msg: "active"}}
	all = all[min(int(seq), len(all)):]
	if limit > 0 {
		all = all[max(0, len(all)-limit):]
	}
	return all, nil
}

// History returns one epoch, with node c unreachable.
func (s *fakeCluster) History(context.Context, admin.Scope) ([]admin.Epoch, error) {
	return []admin.Epoch{{Epoch: 1, Holder: "a", Start: 1, Records: 7, Reason: "first", Source: "log", Unreachable: []string{"c"}}}, nil
}

// Each transcript holds a command line and its full output. `scene=` selects the cluster, and
// `stdin=` sets the operator's input.
func TestGolden(t *testing.T) {
	t.Setenv("REPLD_ADMIN_SOCKET", "")
	t.Setenv("REPLD_CONFIG", "")
	sockets := map[string]string{}
	for name, s := range fakeClusters() {
		path := filepath.Join(t.TempDir(), "a")
		l, err := admin.Listen(path, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: s.server()}
		done := make(chan struct{})
		go func() { defer close(done); _ = server.Serve(l) }()
		t.Cleanup(func() { server.Close(); <-done })
		sockets[name] = path
	}
	datadriven.Walk(t, "testdata/golden", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var where, typed string
			d.MaybeScanArgs(t, "scene", &where)
			d.MaybeScanArgs(t, "stdin", &typed)
			if typed != "" {
				typed += "\n"
			}
			var args []string
			if where != "" {
				args = append(args, "--socket", sockets[where])
			}
			var out, errOut bytes.Buffer
			code := execute(t.Context(), ioStreams{in: strings.NewReader(typed), out: &out, err: &errOut}, append(args, strings.Fields(d.Input)...))
			text := out.String()
			if errOut.Len() > 0 {
				text += "-- stderr\n" + errOut.String()
			}
			if where != "" {
				text = strings.ReplaceAll(text, sockets[where], "SOCKET")
			}
			return text + fmt.Sprintf("-- exit %d\n", code)
		})
	})
}
