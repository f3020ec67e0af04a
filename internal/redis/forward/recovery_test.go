package forward

import (
	"fmt"
	"testing"
)

// recoveryWorld is one pop, the queue at the active, and the network between them.
type recoveryWorld struct {
	Unanswered
	taken     int  // elements that the command has removed
	replyKept bool // the active still has the saved replies
}

// A fate is what becomes of one attempt.
type fate string

const (
	unreachable   fate = "unreachable"
	refused       fate = "refused"
	unconfirmed   fate = "unconfirmed"
	requestLost   fate = "request lost"
	answerLost    fate = "answer lost"
	answerArrives fate = "answered"
)

// passTime returns the worlds that may follow w while an attempt is made.
func (w recoveryWorld) passTime() (next []recoveryWorld) {
	for bits := range 16 {
		n := w
		n.Expired = w.Expired || bits&1 != 0
		n.Overdue = w.Overdue || (w.Blocks && bits&2 != 0)
		n.Connected = w.Connected && bits&4 == 0
		n.replyKept = w.replyKept && bits&8 == 0
		next = append(next, n)
	}
	return next
}

// send returns the world after a request, and whether its reply has reached the client.
func (w recoveryWorld) send(f fate) (_ recoveryWorld, answered bool) {
	w.Reached = f != unreachable
	w.Unconfirmed = f == unconfirmed || (w.Unconfirmed && f != refused)
	if f == answerLost || f == answerArrives {
		w.taken++
	}
	if f == answerLost || f == requestLost {
		w.Effect, w.Expired, w.replyKept = EffectInDoubt, false, true
	}
	return w, f == answerArrives
}

// ask is like send for a query.
func (w recoveryWorld) ask(f fate) (_ recoveryWorld, answered bool) {
	switch {
	case f != answerArrives:
	case !w.replyKept:
		w.Effect = EffectUnprovable
	case w.taken > 0:
		return w, true
	default:
		w.Effect = NoEffect
	}
	return w, false
}

// fault returns how the next step in w would harm the client, or "".
func (w recoveryWorld) fault() string {
	step := w.Next()
	sends := step == Resend || step == ResumeBlocking
	endsInDoubt := step == ReportUnknown || step == Disconnect
	switch {
	case sends && w.Effect != NoEffect:
		return "the command may run twice"
	case step == Refuse && w.taken > 0:
		return "the client is told that nothing was done"
	case step == ReportUnknown && w.Effect == NoEffect:
		return "a known outcome is reported as unknown"
	case step == ReportUnknown && w.Blocks:
		return "a worker gets an error on which it may exit"
	case endsInDoubt && w.Blocks && w.Connected && w.taken > 0 && w.replyKept:
		return "a connected worker loses its job"
	case !sends && step != Ask && !w.Expired && w.Effect != EffectUnprovable:
		return "the command is given up early"
	case step == Ask && (w.Effect != EffectInDoubt || (w.Expired && !(w.Blocks && w.Connected))):
		return "the query is useless, or has no end"
	case sends && w.Expired && (!w.Blocks || w.Overdue || !w.Reached):
		return "the attempts have no end"
	}
	return ""
}

// TestRecoveryModel visits every state that any order of faults leads to (R12, R21, R42).
func TestRecoveryModel(t *testing.T) {
	seen, steps := map[recoveryWorld]bool{}, map[Recovery]bool{}
	var visit func(w recoveryWorld, step Recovery, history string)
	visit = func(w recoveryWorld, step Recovery, history string) {
		attempt := recoveryWorld.send
		switch step {
		case Ask:
			attempt = recoveryWorld.ask
		case ResumeBlocking:
			w.Expired = false
		case Refuse, ReportUnknown, Disconnect:
			return
		case Resend:
		}
		for _, f := range []fate{unreachable, refused, unconfirmed, requestLost, answerLost, answerArrives} {
			after, answered := attempt(w, f)
			if after.taken > 1 {
				t.Fatalf("after %s%s: the command has run twice", history, f)
			}
			for _, next := range after.passTime() {
				if answered || seen[next] {
					continue
				}
				seen[next], steps[next.Next()] = true, true
				if fault := next.fault(); fault != "" {
					t.Fatalf("after %s%s, in %+v: %s", history, f, next, fault)
				}
				visit(next, next.Next(), fmt.Sprint(history, f, ", "))
			}
		}
	}
	for _, blocks := range []bool{false, true} {
		visit(recoveryWorld{Unanswered: Unanswered{Blocks: blocks, Connected: true}}, Resend, "")
	}
	if len(steps) != int(Disconnect)+1 {
		t.Errorf("%d states have only the steps %v", len(seen), steps)
	}
}
