package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"repld/test/support/respclient"
	"repld/test/torture/history"
)

// startIsolatedClients runs clients on an active that has just been isolated. A blocked worker
// receives a job and a collection outgrows its packed encoding, in records that no other node has.
func (l *simulation) startIsolatedClients(a *host) {
	// Two events can isolate a node at the same instant, and their clients add the same elements.
	tag := fmt.Sprintf("alone%d-%d", time.Since(l.began).Milliseconds(), len(l.workers))
	client := func(n uint64) caller { return caller{l: l, target: a.id, rng: rand.New(rand.NewPCG(l.c.Seed, n))} }
	w := &history.Worker{Queue: history.Queues[0], Tag: tag, Wait: 4 * time.Second, Elements: &l.elements}
	l.workers = append(l.workers, w)
	l.pinnedClients.Go(func() {
		c := client(400)
		defer c.close()
		w.Work(c.do) // the first call checks for an unfinished job
		w.Work(c.do)
	})
	l.pinnedClients.Go(func() {
		l.sleep(100 * time.Millisecond)
		g := collectionClient{caller: client(401)}
		defer g.close()
		shape := history.Shapes[l.c.Seed%4]
		in := "e:" + shape.Name + ":" + tag
		wishes := []putRequest{{w.Put, w.Key(tag), w.Into(tag), g.newElement()}}
		for range largeSize {
			wishes = append(wishes, putRequest{shape.Put, in, in, g.newElement()})
		}
		g.burst(wishes)
	})
}

// putRequest adds an element to the collection in, using a command template. The element must end
// up in the collection into.
type putRequest struct{ template, in, into, element string }

// burst sends all requests in one pipeline.
func (g *collectionClient) burst(all []putRequest) {
	began := int64(time.Since(g.l.began))
	_, out := g.do("PING")
	var b string
	for _, x := range all {
		b += respclient.Encode(history.Command(x.template, x.in, x.element)...)
	}
	if out == history.OK && g.conn.Send(b) != nil {
		out = history.Unknown
	}
	for _, x := range all {
		if out == history.OK {
			if _, err := g.conn.Result(); err != nil {
				out = history.Unknown // also applies to the rest of the pipeline
			}
		}
		g.l.elements.Put(x.into, x.element, "", out, began, int64(time.Since(g.l.began)))
	}
}
