//go:build integration

package replicate

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"repld/wal"
)

// These tests script the active step by step, to check the standby's reaction to each message in
// isolation.

// startScripted runs b's receiver against a scriptedSender. end closes the stream and returns the
// receiver's result.
func startScripted(t *testing.T, b *testNode) (s *scriptedSender, end func() error) {
	t.Helper()
	ca, cb := tcpPair(t)
	l := &deadlineConn{Conn: ca, idle: time.Minute, write: time.Minute}
	ended := make(chan error, 1)
	go func() { ended <- b.receiver.Run(context.Background(), cb, "a", Follow, wal.Position{}) }()
	end = sync.OnceValue(func() error {
		_ = ca.Close()
		return <-ended
	})
	t.Cleanup(func() { _ = end() })
	return &scriptedSender{t, newMsgWriter(l, 1024), newMsgReader(l, 1024, 1<<20)}, end
}

// singleRecordFrame returns a frame of one record that follows prev.
func singleRecordFrame(t *testing.T, epoch wal.Epoch, prev wal.Position, committed wal.LSN) *wal.Frame {
	t.Helper()
	f, err := wal.EncodeFrame(prev, wal.FrameOptions{Epoch: epoch, Committed: committed, Codec: wal.CodecNone, Time: time.Unix(1, 0)},
		[]wal.Record{{Kind: wal.KindEffects, Payload: []byte("x")}})
	must(t, err)
	return f
}

func (s *scriptedSender) ack() ack {
	s.t.Helper()
	typ, b, err := s.r.next()
	must(s.t, err)
	if typ != msgAck {
		s.t.Fatalf("message %d, want an ack", typ)
	}
	a, err := decodeAck(b)
	must(s.t, err)
	return a
}

// An ack covers only durable records. The standby becomes a voter exactly when it has the last
// record that the active had when it joined (R1, R11).
func TestVoterWithTheLastRecordOnly(t *testing.T) {
	const last = 3
	b := newTestNode(t, "b", nil)
	b.voter = false
	s, _ := startScripted(t, b)
	s.expect(msgHello)
	s.send(msgWelcome, welcome{Node: "a", Epoch: 1, Holder: "a", End: last})
	s.send(msgBegin, beginNotice{})
	s.expect(msgReady)
	if a := s.ack(); a.Voter || a.Durable != 0 {
		t.Fatalf("a blank node acks %+v", a)
	}
	var prev wal.Position
	for lsn := wal.LSN(1); lsn <= last; lsn++ {
		f := singleRecordFrame(t, 1, prev, 0)
		s.frame(f)
		if a := s.ack(); a.Durable != lsn || a.Voter != (lsn == last) || b.votes() != a.Voter {
			t.Fatalf("with %d of %d records: %+v, persisted vote %t", lsn, last, a, b.votes())
		}
		prev = f.End()
	}
}

// A standby treats a durable record as committed only once a frame or heartbeat reports that (R7).
func TestDurableIsNotCommitted(t *testing.T) {
	b := newTestNode(t, "b", nil)
	s, _ := startScripted(t, b)
	s.expect(msgHello)
	s.send(msgWelcome, welcome{Node: "a", Epoch: 1, Holder: "a"})
	s.send(msgBegin, beginNotice{})
	s.expect(msgReady)
	s.ack()
	var prev wal.Position
	// Each frame commits the one before it.
	for committed := wal.LSN(0); committed < 3; committed++ {
		f := singleRecordFrame(t, 1, prev, committed)
		s.frame(f)
		s.ack()
		prev = f.End()
		// The standby handles messages in order, so its reply shows that it has finished the
		// previous one.
		must(t, s.w.put(msgHeartbeat, heartbeat{Epoch: 1, Committed: committed, End: prev.LSN}.encode(nil)))
		must(t, s.w.flush())
		s.ack()
		if c := wal.LSN(b.committed.Load()); c != committed {
			t.Fatalf("%d records are durable, told that %d are committed, takes %d for committed", prev.LSN, committed, c)
		}
	}
}

// Once a newer epoch is persisted, every message of the older one is rejected with the newer epoch.
// Nothing is appended or acked (R3, R4).
func TestOlderEpochIsRefusedWhateverArrives(t *testing.T) {
	for name, send := range map[string]func(*scriptedSender){
		"frame": func(s *scriptedSender) { s.frame(singleRecordFrame(s.t, 1, wal.Position{}, 0)) },
		"heartbeat": func(s *scriptedSender) {
			must(s.t, s.w.put(msgHeartbeat, heartbeat{Epoch: 1}.encode(nil)))
			must(s.t, s.w.flush())
		},
		"sync set": func(s *scriptedSender) { s.send(msgSync, syncSetNotice{Epoch: 1, Sync: set(2, 0)}) },
	} {
		t.Run(name, func(t *testing.T) {
			b := newTestNode(t, "b", nil)
			s, end := startScripted(t, b)
			s.expect(msgHello)
			s.send(msgWelcome, welcome{Node: "a", Epoch: 1, Holder: "a"})
			s.send(msgBegin, beginNotice{})
			s.expect(msgReady)
			s.ack()
			must(t, b.fence.Observe(2, "c", wal.SyncSet{}))
			send(s)
			typ, m, err := s.r.next()
			must(t, err)
			r, err := decodeJSON[reject](m)
			if typ != msgReject || err != nil || r.Code != CodeStale || r.Epoch != 2 || r.Holder != "c" {
				t.Fatalf("answer %d %+v, %v", typ, r, err)
			}
			var stale *StaleEpochError
			if err := end(); !errors.As(err, &stale) || stale.Epoch != 2 || stale.Ours {
				t.Fatalf("ended with %v", err)
			}
			if b.log.End().LSN != 0 || b.fence.sync.Version != 0 {
				t.Fatalf("log ends at %v, sync set %v", b.log.End(), b.fence.sync)
			}
		})
	}
}

// If a newer epoch is persisted between an append and its ack, the ack is not sent, because the
// candidate's survey may have read the log before the append (R3).
func TestNoAckAfterNewerEpoch(t *testing.T) {
	b := newTestNode(t, "b", nil)
	b.receiver.o.OnAppended = func(wal.Position) { must(t, b.fence.Observe(2, "c", wal.SyncSet{})) }
	s, end := startScripted(t, b)
	s.expect(msgHello)
	s.send(msgWelcome, welcome{Node: "a", Epoch: 1, Holder: "a"})
	s.send(msgBegin, beginNotice{})
	s.expect(msgReady)
	s.ack()
	s.frame(singleRecordFrame(t, 1, wal.Position{}, 0))
	s.expect(msgReject)
	if err := end(); !errors.Is(err, ErrStale) {
		t.Fatalf("ended with %v", err)
	}
}

// A single applied record outside the new history requires a snapshot, and the log is unchanged
// until then. If none was applied, the suffix is truncated (R15).
func TestOneAppliedRecordMustNotBeCut(t *testing.T) {
	for name, c := range map[string]struct {
		applied wal.LSN
		want    msgType
		end     wal.LSN
	}{
		"none of the suffix": {5, msgReady, 5}, "one record of it": {6, msgRebuild, 8}, "all of it": {8, msgRebuild, 8},
	} {
		t.Run(name, func(t *testing.T) {
			b := newTestNode(t, "b", nil)
			b.extend(1, 8, "own")
			b.applied = mustPosition(t, b.log, c.applied)
			s, _ := startScripted(t, b)
			s.expect(msgHello)
			s.send(msgWelcome, welcome{Node: "a", Epoch: 2, Holder: "a", End: 5})
			s.send(msgBegin, beginNotice{From: mustPosition(t, b.log, 5)})
			s.expect(c.want)
			if at := b.log.End().LSN; at != c.end {
				t.Fatalf("the log ends at %d, want %d", at, c.end)
			}
		})
	}
}
