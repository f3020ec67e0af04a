package server

import (
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/ending"
)

func TestNextAction(t *testing.T) {
	conditions := map[string]func(*Session, *simulatedPair){
		"loop":    func(s *Session, _ *simulatedPair) { s.inLoop = true },
		"standby": func(s *Session, _ *simulatedPair) { s.fwd.mode = forwardAlways },
		"closing": func(s *Session, _ *simulatedPair) { s.end.Record(ending.Quit) },
		"replies": func(s *Session, _ *simulatedPair) { s.out.OK() },
		"miss":    func(s *Session, _ *simulatedPair) { s.miss = new(kv.Miss) },
		"guessed": func(s *Session, _ *simulatedPair) { s.identity.delayedReply.wait = time.Second },
		"sealed":  func(_ *Session, p *simulatedPair) { p.gate.Store(&backend.Gate{Held: true}) },
		"moved":   func(_ *Session, p *simulatedPair) { p.gate.Store(&backend.Gate{}) },
		"killed":  func(s *Session, _ *simulatedPair) { s.end.Record(ending.Killed) },
		"drained": func(s *Session, _ *simulatedPair) { s.end.Record(ending.Drained) },
		"hung-up": func(s *Session, _ *simulatedPair) { s.end.Record(ending.InputClosed) },
		"held":    func(s *Session, _ *simulatedPair) { s.held.queue = make([]heldBatch, 1) },
		"begun":   func(s *Session, _ *simulatedPair) { s.submission.inFlight = true },
		"done":    func(s *Session, _ *simulatedPair) { s.submission.evaluated = true },
		"paused": func(s *Session, p *simulatedPair) {
			p.connect(s.srv).do("CLIENT PAUSE 600000 WRITE")
		},
	}
	p := &simulatedPair{t: t}
	srv := newUnlistenedServer(t, Options{Backend: newFake(t), Forward: p, Reshard: p})
	for _, c := range []struct {
		input, conditions string
		want              action
	}{
		{"", "", actNeedInput},
		{"*x", "", actProtocolError},
		{"GET k", "closing", actClose},
		{"GET k", "drained", actClose},
		{"INCR n", "hung-up", actSubmit},
		{"GET k", "guessed", actDelayLogin},
		{"GET k", "loop", actRead},
		{"GET k", "miss", actFetch},
		{"GET k", "paused", actRead},
		{"GET k\r\nINCR n", "loop", actSubmit},
		{encode("SET", "k", strings.Repeat("x", kv.LargeStringBytes)), "", actUpload},
		{"INCR n", "paused", actAwaitUnpause},
		{"INCR n", "paused standby loop", actAwaitUnpause},
		{"INCR n", "paused sealed", actAwaitRoute},
		{"INCR n", "moved", actAnswerAtGate},
		{"INCR n", "standby", actForward},
		{"INCR n", "standby sealed", actForward},
		{"INCR n", "standby loop", actSendFromLoop},
		{"INCR n", "begun", actAwaitResult},
		{"INCR n", "begun done", actHold},
		{"INCR n", "begun done killed", actAwaitResult},
		{"INCR n", "held", actSubmit},
		{"", "held", actNeedInput},
		{"", "held killed", actClose},
		{"BLPOP q 0", "held", actAwaitResult},
		{"PING", "standby", actRead},
		{"BLPOP q 0", "loop", actSubmit},
		{"BLPOP q 0", "replies", actDeliver},
		{"BLPOP q 0", "standby loop", actSendFromLoop},
		{"BLPOP q 0", "standby loop replies", actForward},
		{"XREAD BLOCK 0 STREAMS s $", "standby loop", actForward},
		{"MULTI\r\nINCR n\r\nEXEC", "standby loop", actQueueOnLoop},
		{"MULTI\r\nINCR n\r\nEXEC\r\nGET n", "standby loop", actSendFromLoop},
		{"MULTI\r\nSELECT 1\r\nEXEC\r\nGET n", "standby loop", actForward},
		{"MULTI\r\nDISCARD\r\nINCR n", "standby loop", actForward},
		{"WAIT 1 0", "", actRunAlone},
		{"WAIT 1 0", "loop", actLeaveLoop},
		{"WAIT 1 0", "standby", actForward},
	} {
		s := newSession(srv, 0, "here", "there", false)
		for name := range strings.FieldsSeq(c.conditions) {
			conditions[name](s, p)
		}
		s.Input().Feed([]byte(c.input + "\r\n"))
		if got := s.nextAction(); got != c.want {
			t.Errorf("%.20q (%s): action %d, want %d", c.input, c.conditions, got, c.want)
		}
		s.Close()
		p.gate.Store(nil)
		srv.paused.End()
	}
}

// R29: a request that must wait for memory is not read behind held batches either.
func TestHeldBatchesReadNothingWithoutMemory(t *testing.T) {
	srv := newUnlistenedServer(t, Options{Backend: newFake(t), Memory: smallBudget()})
	s := newSession(srv, 0, "here", "there", false)
	defer s.Close()
	s.held.queue = make([]heldBatch, 1)
	s.Input().Feed([]byte(encode("SET", "k", strings.Repeat("x", 4*mib))[:2*smallRequest]))
	s.SubmitAhead(t.Context())
	if s.HoldBatch() {
		t.Error("the session takes more input")
	}
}
