package difftest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// RunEvents sends random commands to both servers, as Run does, and compares the resulting keyspace
// events. Expiration events are ignored.
func RunEvents(t testing.TB, subject, redis Dial, o Options) {
	t.Helper()
	o.fromEnvironment(t)
	end := time.Now().Add(o.Time)
	sent := 0
	for round := uint64(0); sent < o.Commands && time.Now().Before(end); round++ {
		g := generator{rand.New(rand.NewPCG(o.Seed, round))}
		var steps []step
		for range roundSteps {
			s := g.step()
			s.commands = slices.DeleteFunc(s.commands, mayRevertItself)
			steps = append(steps, s)
			sent += len(s.commands)
		}
		at, what, err := compareEvents(subject, redis, steps)
		if err != nil {
			t.Fatalf("REPLD_DIFF_SEED=%d round %d: %v", o.Seed, round, err)
		}
		if what == "" {
			continue
		}
		steps = steps[:at+1]
		for i := at - 1; i >= 0; i-- { // drop the steps that the difference does not need
			fewer := slices.Delete(slices.Clone(steps), i, i+1)
			if at, again, err := compareEvents(subject, redis, fewer); err == nil && again != "" {
				steps, what = fewer[:at+1], again
				i = min(i, at)
			}
		}
		t.Fatalf("events differ; REPLD_DIFF_SEED=%d round %d\n%s%s", o.Seed, round, transcript(steps), what)
	}
	t.Logf("events of %d commands compared, seed %d", sent, o.Seed)
}

// mayRevertItself reports whether a command may change a value twice. Redis emits an event even if
// the value ends up unchanged.
func mayRevertItself(args []string) bool {
	return strings.EqualFold(args[0], "bitfield") && len(args) > 6
}

// eventObserver holds connections that send commands to a server, and one that is subscribed to its
// events.
type eventObserver struct {
	writers    [connections]*client
	subscriber *client
}

func newEventObserver(dial Dial) (e eventObserver, err error) {
	for i := range e.writers {
		if e.writers[i], err = open(dial); err != nil {
			return e, err
		}
	}
	if e.subscriber, err = open(dial); err != nil {
		return e, err
	}
	if _, err = e.writers[0].send(step{commands: [][]string{{"flushall"}, {"config", "set", "notify-keyspace-events", "AnE"}}}); err != nil {
		return e, err
	}
	_, err = e.subscriber.send(step{commands: [][]string{{"psubscribe", "__keyevent*"}}})
	return e, err
}

func (e eventObserver) close() {
	for _, c := range append(e.writers[:], e.subscriber) {
		if c != nil {
			_ = c.conn.Close()
		}
	}
}

// step runs a step and returns its events, all of which are sent before its replies.
func (e eventObserver) step(s step) (events []string, err error) {
	if _, err := e.writers[s.conn].send(s); err != nil {
		return nil, err
	}
	heard, err := e.subscriber.send(step{commands: [][]string{{"ping"}}})
	for err == nil && text(heard[0].items[0]) != "pong\r\n" {
		event, key := strings.TrimSpace(text(heard[0].items[2])), text(heard[0].items[3])
		if _, event, _ = strings.Cut(event, ":"); event != "expired" {
			events = append(events, fmt.Sprintf("%s %q", event, strings.TrimSuffix(key, "\r\n")))
		}
		heard[0], err = readReply(e.subscriber.r)
	}
	return events, err
}

func compareEvents(subject, redis Dial, steps []step) (at int, what string, err error) {
	here, err1 := newEventObserver(subject)
	defer here.close()
	there, err2 := newEventObserver(redis)
	defer there.close()
	if err := errors.Join(err1, err2); err != nil {
		return 0, "", err
	}
	for i, s := range steps {
		want, err := there.step(s)
		if err != nil {
			return i, "", fmt.Errorf("redis: %w", err)
		}
		got, err := here.step(s)
		if err != nil {
			return i, "", fmt.Errorf("subject: %w", err)
		}
		if !slices.Equal(got, want) {
			return i, fmt.Sprintf("  here:  %s\n  redis: %s\n", strings.Join(got, ", "), strings.Join(want, ", ")), nil
		}
	}
	return 0, "", nil
}
