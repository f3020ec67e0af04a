package node

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/slots"
)

// reshardLoad is clients that append to the same lists, and read their lengths, on both clusters.
// They ignore redirections, so each cluster alone must refuse them when it has to.
type reshardLoad struct {
	p       *reshardPair
	keys    []string
	ctx     context.Context
	cancel  context.CancelFunc
	clients sync.WaitGroup
	numbers atomic.Int64

	mu        sync.Mutex
	rushUntil time.Time
	rushing   chan struct{} // closed when a rush begins
	served    []servedCommand
}

// servedCommand is an append or a read that has succeeded.
type servedCommand struct {
	group          *cluster
	key            string
	element        string // "" for a read
	length         int
	sent, answered time.Time
}

// keyInSlots returns a key from the sixth n of all slots.
func keyInSlots(n int) string {
	for i := 0; ; i++ {
		if key := "list" + strconv.Itoa(i); int(slots.Of([]byte(key)))*6/slots.Count == n {
			return key
		}
	}
}

func newReshardLoad(p *reshardPair) *reshardLoad {
	// One key for each pair of up to three groups.
	l := &reshardLoad{p: p, keys: []string{keyInSlots(0), keyInSlots(2), keyInSlots(3), keyInSlots(5)}, rushing: make(chan struct{})}
	if len(p.groups()) <= 3 {
		l.keys = []string{l.keys[0], l.keys[3]}
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	p.t.Cleanup(l.stop)
	return l
}

// start gives each list two writers and a reader on one side.
func (l *reshardLoad) start(side []*cluster) {
	for i, key := range l.keys {
		g := l.p.owner(side, key)
		for j, reads := range []bool{false, false, true} {
			l.clients.Go(func() { l.runClient(l.ctx, g, key, reads, time.Duration(3*i+j)*70*time.Microsecond) })
		}
	}
}

func (l *reshardLoad) stop() {
	l.cancel()
	l.clients.Wait()
}

// rush makes the clients send commands almost without a pause, for longer than a cut-over takes. To
// do that all the time would make the test slow.
func (l *reshardLoad) rush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rushUntil = time.Now().Add(8 * time.Millisecond)
	close(l.rushing)
	l.rushing = make(chan struct{})
}

// pause waits between two commands. The offset keeps the clients out of step with each other.
func (l *reshardLoad) pause(ctx context.Context, offset time.Duration) bool {
	l.mu.Lock()
	rushing, calm := l.rushing, time.Now().After(l.rushUntil)
	l.mu.Unlock()
	if calm {
		select {
		case <-time.After(300 * time.Millisecond):
		case <-rushing:
		case <-ctx.Done():
		}
	}
	time.Sleep(offset)
	return ctx.Err() == nil
}

// runClient stays with a node of the group for as long as that serves it.
func (l *reshardLoad) runClient(ctx context.Context, g *cluster, key string, reads bool, offset time.Duration) {
	for turn := 0; l.pause(ctx, offset); turn++ {
		dialing, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		conn, err := l.p.lan.dialer("load")(dialing, clientAddr(g.names[turn%len(g.names)]))
		if cancel(); err != nil {
			continue
		}
		forget := context.AfterFunc(ctx, func() { _ = conn.Close() })
		for c := newUserClient(l.p.t, conn); l.command(c, g, key, reads) && l.pause(ctx, offset); {
		}
		forget()
		_ = conn.Close()
	}
}

func (l *reshardLoad) command(c *userClient, g *cluster, key string, reads bool) (served bool) {
	cmd, text := servedCommand{group: g, key: key, sent: time.Now()}, "LLEN "+key
	if !reads {
		cmd.element = fmt.Sprint(g.names[0][:3], l.numbers.Add(1))
		text = "RPUSH " + key + " " + cmd.element
	}
	reply := c.do(text)
	if reply[0] != ':' {
		if code, _, _ := strings.Cut(reply, " "); !causedByFault(reply) && code != "-MOVED" && code != "-CLUSTERDOWN" {
			l.p.t.Errorf("%s: %s", text, reply)
		}
		return false
	}
	cmd.length, _ = strconv.Atoi(reply[1:])
	cmd.answered = time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.served = append(l.served, cmd)
	return true
}

// history returns the commands that were served, in the order of their replies.
func (l *reshardLoad) history() []servedCommand {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.served)
}

// awaitWrites waits until one side has appended to each list again.
func (l *reshardLoad) awaitWrites(side []*cluster) {
	l.p.t.Helper()
	since := time.Now()
	l.rush()
	for _, key := range l.keys {
		until(l.p.t, func() error {
			if slices.ContainsFunc(l.history(), func(c servedCommand) bool {
				return c.key == key && c.element != "" && c.sent.After(since) && slices.Contains(side, c.group)
			}) {
				return nil
			}
			time.Sleep(20 * time.Millisecond)
			return fmt.Errorf("nobody can write %s: %s", key, l.p.owner(side, key))
		})
	}
}

// verify checks the rules of R28 once the load has stopped. serving is the side that serves in the
// end. lost selects the commands whose loss an operator has allowed.
func (l *reshardLoad) verify(serving []*cluster, lost func(servedCommand) bool) {
	history := slices.DeleteFunc(l.history(), lost)
	l.verifyOneSide(history, serving)
	for _, key := range l.keys {
		ofKey := slices.DeleteFunc(slices.Clone(history), func(c servedCommand) bool { return c.key != key })
		l.verifyList(ofKey, strings.Fields(l.p.dial(l.p.owner(serving, key).active().o.Name).do("LRANGE "+key+" 0 -1")))
	}
}

// verifyOneSide checks that no old group has served once any new one had, and that the new cluster
// has served only if it stays open.
func (l *reshardLoad) verifyOneSide(history []servedCommand, serving []*cluster) {
	first := slices.IndexFunc(history, func(c servedCommand) bool { return slices.Contains(l.p.new, c.group) })
	if first < 0 {
		return
	}
	if serving[0] != l.p.new[0] {
		l.p.t.Errorf("the reshard was aborted, although the new cluster had served %s", history[first].key)
	}
	for _, c := range history[first:] {
		if slices.Contains(l.p.old, c.group) && c.sent.After(history[first].answered) {
			l.p.t.Errorf("the old cluster has served %s %v after the new one had opened", c.key, c.sent.Sub(history[first].answered))
			return
		}
	}
}

// verifyList checks that a list has each acknowledged element once, and that no reply was stale.
func (l *reshardLoad) verifyList(history []servedCommand, list []string) {
	count := map[string]int{}
	for _, element := range list {
		count[element]++
	}
	var acknowledged []time.Time
	for _, c := range history {
		if earlier, _ := slices.BinarySearchFunc(acknowledged, c.sent, time.Time.Compare); c.length < earlier {
			l.p.t.Errorf("%s has reported the length %d of %s after %d appends", c.group.names, c.length, c.key, earlier)
			return
		}
		if c.element == "" {
			continue
		}
		if acknowledged = append(acknowledged, c.answered); count[c.element] != 1 {
			l.p.t.Errorf("%s has the acknowledged element %s %d times", c.key, c.element, count[c.element])
			return
		}
	}
}
