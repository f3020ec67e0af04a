package pubsub

import (
	"context"
	"crypto/rand"
	"time"
)

// recent are the newest messages of one tenure of an active. They are kept before anybody asks for them: a standby that comes from the former active gets all since then.
type recent struct {
	process string // of this node: the epoch may outlive it
	tenure  string
	first   uint64 // number of list[0]
	list    []*Message
	bytes   int
	asked   time.Time
	arrived chan struct{} // closed at the next message
}

const (
	recentBytes = 32 << 20
	recentCount = 1 << 16
	// quietBytes is how much is kept if nobody has asked for quietAfter.
	quietBytes = 1 << 20
	quietAfter = 30 * time.Second
	// messageCost is what a message takes besides its texts.
	messageCost = 128
)

func (r *recent) begin(tenure string) {
	if r.process == "" {
		r.process = rand.Text()
	}
	if r.tenure != tenure {
		r.tenure, r.first, r.list, r.bytes = tenure, 0, nil, 0
	}
}

func (r *recent) name() string { return r.tenure + "-" + r.process }

func (r *recent) add(m *Message) {
	r.list = append(r.list, m)
	r.bytes += m.cost()
	most := recentBytes
	if time.Since(r.asked) > quietAfter {
		most = quietBytes
	}
	for len(r.list) > 1 && (r.bytes > most || len(r.list) > recentCount) {
		r.bytes -= r.list[0].cost()
		r.list[0] = nil
		r.list = r.list[1:]
		r.first++
	}
	if r.arrived != nil {
		close(r.arrived)
		r.arrived = nil
	}
}

func (m *Message) cost() int { return len(m.Channel) + len(m.Payload) + messageCost }

// Place is up to where a node has got the messages of the active; the zero value is a node that begins to listen.
type Place struct {
	Name string
	Next uint64
}

// answerBytes is about how much After returns at once.
const answerBytes = 1 << 20

// After returns the messages behind a place, and the place behind these. If there are none it waits for some until ctx ends. Who begins to listen gets a place alone, behind the newest message; who
// comes from another active, or from another tenure of this one, begins with the first of this one.
func (h *Hub) After(ctx context.Context, tenure string, at Place) ([]*Message, Place) {
	for {
		list, next, arrived := h.after(tenure, at)
		if len(list) > 0 || next != at {
			return list, next
		}
		select {
		case <-arrived:
		case <-ctx.Done():
			return nil, at
		}
	}
}

func (h *Hub) after(tenure string, at Place) (list []*Message, next Place, arrived <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := &h.mu.recent
	r.begin(tenure)
	r.asked = time.Now()
	end := r.first + uint64(len(r.list))
	switch {
	case at.Name == "":
		return nil, Place{r.name(), end}, nil
	case at.Name != r.name() || at.Next > end:
		at = Place{r.name(), r.first}
	}
	from := max(at.Next, r.first)
	size := 0
	for _, m := range r.list[from-r.first:] {
		if size > answerBytes {
			break
		}
		size += m.cost()
		list = append(list, m)
	}
	if r.arrived == nil {
		r.arrived = make(chan struct{})
	}
	return list, Place{r.name(), from + uint64(len(list))}, r.arrived
}
