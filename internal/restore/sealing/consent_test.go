package sealing

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/internal/sharding"
)

// R31: a request on a stopped node is void after a write of a client, but not after other records.
func TestLaterWriteVoidsStoppedRequest(t *testing.T) {
	records := map[string]func(*pair) rules.Record{
		"this release": (*pair).request,
		"0.5.0 for a shard": func(p *pair) rules.Record {
			r := p.request()
			r.Request.Asked, r.Request.Seen = time.Time{}, nil
			return r
		},
		"0.5.0 for another group": func(p *pair) rules.Record {
			basis := &rules.Basis{Histories: []string{oldHistory}, End: p.frames()[0].End()}
			return rules.Record{Admitted: true, Replaces: basis.Histories, Basis: basis}
		},
	}
	later := time.Now().Add(time.Hour)
	for writer, record := range records {
		for _, event := range []string{"setting", "write", "archived write"} {
			t.Run(writer+"/"+event, func(t *testing.T) {
				p := newPair(t, strings.HasSuffix(writer, "shard"))
				p.build(p.dirs("a").Data, record(p))
				if event == "setting" {
					p.write(later, func(x *kv.Txn) error { return x.StoreSetting("limit", "1") })
					_, err := builder.Vacate(builder.Options{FS: p.disks["b"], Dir: p.dirs("b").Data, Force: true})
					p.must(errors.Join(err, p.enter("a"), p.enter("b")))
					if !p.nodes["b"].isReplaced(oldHistory) {
						t.Error("the group is not restored")
					}
					return
				}
				p.write(later, setKey("since"))
				if event == "archived write" {
					p.putFrames(p.frames()[1:]...)
					p.must(p.disks["b"].RemoveAll(p.dirs("b").Data))
				}
				if err := p.enter("a"); !strings.Contains(fmt.Sprint(err), "writes since the command") {
					t.Fatalf("got %v", err)
				}
				if _, state, err := p.dirs("a").Record(p.dirs("a").Data); state != rules.Refused {
					t.Errorf("the refusal is not final: %v", err)
				}
			})
		}
	}
}

// R31: a running command covers the writes until the seal, and salvage gets them.
func TestRunningCommandCoversLaterWrites(t *testing.T) {
	p := newPair(t, false)
	p.build(p.dirs("a").Restoring(), p.request())
	p.write(time.Now().Add(time.Hour), setKey("since"))
	if b := p.commit(); b.Fork != 2 || b.Writes != 2 || !strings.HasPrefix(b.Saved, "3-4-") {
		t.Errorf("got %+v", b)
	}
}

// A plan finds what the restore would, writes nothing on other nodes, and cannot be committed.
func TestPlanCompletesItsCopy(t *testing.T) {
	p := newPair(t, false)
	record := p.request()
	record.PlanOnly = true
	p.build(p.dirs("a").Restoring(), record)
	before := p.disks["b"].Files()
	b, err := p.nodes["a"].Install(t.Context(), admin.InstallRequest{Plan: true, Step: admin.CheckCopy})
	if err != nil || b.Fork != 2 || b.Writes != 1 || !b.NeedsForce {
		t.Errorf("got %+v, %v", b, err)
	}
	if _, err := p.nodes["a"].Install(t.Context(), admin.InstallRequest{}); admin.CodeOf(err) != admin.CodeUsage {
		t.Errorf("the commit: %v", err)
	}
	if after := p.disks["b"].Files(); !slices.Equal(before, after) {
		t.Errorf("b had %q, and has %q", before, after)
	}
}

// Only a data node may seal the group or read its log.
func TestOtherNodesAreRefused(t *testing.T) {
	p := newPair(t, false)
	witness := New(Options{Dirs: p.dirs("a"), Peers: &MemberPeers{Network: link{pair: p, from: "w"}}})
	for _, call := range []string{callAsk, callFrames} {
		err := witness.callJSON(t.Context(), sharding.Endpoint{Node: "b"}, call, question{}, new(askResponse))
		if !strings.Contains(fmt.Sprint(err), "does not know w as a data node") {
			t.Errorf("%s: %v", call, err)
		}
	}
}
