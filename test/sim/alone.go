package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"repld/internal/torture/history"
)

// alone has clients stay with an active that has just been cut off: a worker waits there for a job and gets one, and a collection outgrows its packed form, in records that no other node has.
func (l *life) alone(a *host) {
	tag := fmt.Sprintf("alone%d", time.Since(l.began).Milliseconds())
	client := func(n uint64) caller { return caller{l: l, target: a.id, rng: rand.New(rand.NewPCG(l.c.Seed, n))} }
	w := &history.Worker{Queue: history.Queues[0], Tag: tag, Wait: 4 * time.Second, Elements: &l.elements}
	l.workers = append(l.workers, w)
	l.loyal.Go(func() {
		c := client(400)
		defer c.close()
		w.Work(c.do) // looks whether it has left something
		w.Work(c.do)
	})
	l.loyal.Go(func() {
		l.sleep(100 * time.Millisecond)
		g := gatherer{caller: client(401)}
		defer g.close()
		shape := history.Shapes[l.c.Seed%4]
		in := "e:" + shape.Name + ":" + tag
		wishes := []wish{{w.Put, w.Key(tag), w.Into(tag), g.name()}}
		for range largeSize {
			wishes = append(wishes, wish{shape.Put, in, in, g.name()})
		}
		g.burst(wishes)
	})
}

// wish is an element that is put into a collection with a command in words, and is to be in another one in the end.
type wish struct{ words, in, into, it string }

// burst sends all of them at once.
func (g *gatherer) burst(all []wish) {
	began := int64(time.Since(g.l.began))
	_, out := g.do("PING")
	var b []byte
	for _, x := range all {
		b = request(b, history.Command(x.words, x.in, x.it)...)
	}
	if out == history.OK && g.conn.write(b) != nil {
		out = history.Unknown
	}
	for _, x := range all {
		if out == history.OK {
			if _, err := g.conn.reply(); err != nil {
				out = history.Unknown // and what follows
			}
		}
		g.l.elements.Put(x.into, x.it, "", out, began, int64(time.Since(g.l.began)))
	}
}
