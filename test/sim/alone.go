package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"repld/internal/torture/history"
)

// startIsolatedClients runs clients on an active that has just been isolated. A blocked worker
// receives a job and a collection outgrows its packed encoding, in records that no other node has.
func (l *life) alone(a *host) {
	tag := fmt.Sprintf("alone%d", time.Since(l.began).Milliseconds())
	client := func(n uint64) caller { return caller{l: l, target: a.id, rng: rand.New(rand.NewPCG(l.c.Seed, n))} }
	w := &history.Worker{Queue: history.Queues[0], Tag: tag, Wait: 4 * time.Second, Elements: &l.elements}
	l.workers = append(l.workers, w)
	l.loyal.Go(func() {
		c := client(400)
		defer c.close()
		w.Work(c.do) // the first call checks for an unfinished job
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

// putRequest adds an element to the collection in, using a command template. The element must end
// up in the collection into.
type wish struct{ words, in, into, it string }

// burst sends all requests in one pipeline.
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
				out = history.Unknown // also applies to the rest of the pipeline
			}
		}
		g.l.elements.Put(x.into, x.it, "", out, began, int64(time.Since(g.l.began)))
	}
}
