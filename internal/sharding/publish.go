package sharding

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/group/peers"
)

const (
	pathPublish    = "/publish/" // followed by the receiving group
	publishTimeout = 5 * time.Second
	// maxQueuedBytes limits the messages that wait for one group (R12).
	maxQueuedBytes  = 32 << 20
	messageOverhead = 64
)

// message is a PUBLISH on its way to another group.
type message struct {
	Channel []byte `json:"channel"`
	Payload []byte `json:"payload"`
}

// relay passes messages to the active of one group, in order and at most once.
type relay struct {
	deliver atomic.Pointer[func(channel, payload []byte)] // set while the group runs here
	wake    chan struct{}
	mu      struct {
		sync.Mutex
		queue []message
		bytes int
	}
}

func (r *relay) enqueue(m message) bool {
	size := len(m.Channel) + len(m.Payload) + messageOverhead
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.bytes+size > maxQueuedBytes {
		return false
	}
	r.mu.queue, r.mu.bytes = append(r.mu.queue, m), r.mu.bytes+size
	select {
	case r.wake <- struct{}{}:
	default:
	}
	return true
}

func (r *relay) takeAll() (batch []message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	batch, r.mu.queue, r.mu.bytes = r.mu.queue, nil, 0
	return batch
}

// DroppedMessages counts the published messages that may not have reached another group.
func (d *Directory) DroppedMessages() uint64 { return d.dropped.Load() }

func (d *Directory) broadcast(from string, m message) {
	for name, r := range d.relays {
		if name != from && !r.enqueue(m) {
			d.dropped.Add(1)
		}
	}
}

// relayMessages sends the messages for a group until ctx ends.
func (d *Directory) relayMessages(ctx context.Context, group string) {
	for r := d.relays[group]; ; {
		select {
		case <-r.wake:
		case <-ctx.Done():
			return
		}
		if batch := r.takeAll(); len(batch) > 0 && d.sendMessages(ctx, group, batch) != nil {
			d.dropped.Add(uint64(len(batch)))
		}
	}
}

func (d *Directory) sendMessages(ctx context.Context, group string, batch []message) error {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	active, err := d.await(ctx, group, func(r report) bool { return r.Open })
	if err != nil {
		return err
	}
	if active.from == d.o.Self {
		return d.deliverMessages(group, batch)
	}
	text, _ := json.Marshal(batch) // bytes cannot fail
	_, err = d.call(ctx, active.from, http.MethodPost, pathPublish+group, bytes.NewReader(text))
	return err
}

func (d *Directory) serveMessages(w http.ResponseWriter, r *http.Request) {
	var batch []message
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 2*maxQueuedBytes)).Decode(&batch)
	if err == nil {
		err = d.deliverMessages(r.PathValue("group"), batch)
	}
	if err != nil {
		peers.WriteError(w, http.StatusConflict, err)
	}
}

func (d *Directory) deliverMessages(group string, batch []message) error {
	if !d.Has(group) {
		return fmt.Errorf("there is no group %q", group)
	}
	deliver := d.relays[group].deliver.Load()
	if deliver == nil {
		return fmt.Errorf("group %s does not run on this node", group)
	}
	for _, m := range batch {
		(*deliver)(m.Channel, m.Payload)
	}
	return nil
}
