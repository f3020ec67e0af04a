package server

import (
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
)

func TestNextAction(t *testing.T) {
	conditions := map[string]func(*Session, *simulatedPair){
		"loop":    func(s *Session, _ *simulatedPair) { s.inLoop = true },
		"standby": func(s *Session, _ *simulatedPair) { s.fwd.mode = forwardAlways },
		"closing": func(s *Session, _ *simulatedPair) { s.closing = true },
		"replies": func(s *Session, _ *simulatedPair) { s.out.OK() },
		"miss":    func(s *Session, _ *simulatedPair) { s.miss = new(kv.Miss) },
		"guessed": func(s *Session, _ *simulatedPair) { s.identity.delayedReply.wait = time.Second },
		"sealed":  func(_ *Session, p *simulatedPair) { p.gate.Store(&backend.Gate{Held: true}) },
		"moved":   func(_ *Session, p *simulatedPair) { p.gate.Store(&backend.Gate{}) },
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
		{"PING", "standby", actRead},
		{"BLPOP q 0", "loop", actSubmit},
		{"BLPOP q 0", "replies", actDeliver},
		{"BLPOP q 0", "standby loop", actForward},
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
