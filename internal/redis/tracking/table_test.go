package tracking

import (
	"fmt"
	"testing"

	"repld/internal/base/membudget"
)

type countingClient struct{ invalidations int }

func (c *countingClient) Invalidate(*Invalidation) { c.invalidations++ }

// R27: a key that never changes does not collect the clients that have left.
func TestReadersThatLeftAreDropped(t *testing.T) {
	const staying = 3 * maxLinearReaders
	var table Table
	var clients [staying]countingClient
	key := []byte("config")
	var subscribers []*Subscriber
	for i := range clients {
		subscribers = append(subscribers, table.Subscribe(&clients[i], Mode{}))
	}
	for i := range 5000 {
		table.Track(subscribers[i%staying], key)
		k := table.Subscribe(&countingClient{}, Mode{})
		table.Track(k, key)
		table.Unsubscribe(k)
	}
	if _, pairs, _, _ := table.Stats(); pairs > 2*staying {
		t.Errorf("%d readers are stored for %d clients", pairs, staying)
	}
	table.invalidateKey(key, nil)
	for i, c := range clients {
		if c.invalidations != 1 {
			t.Errorf("client %d got %d invalidations", i, c.invalidations)
		}
	}
	if keys, pairs, _, _ := table.Stats(); keys+pairs != 0 {
		t.Errorf("%d keys and %d readers are left", keys, pairs)
	}
}

// R29: keys that do not fit in the budget are invalidated.
func TestTrackedKeysStayWithinBudget(t *testing.T) {
	budget := membudget.New(membudget.Options{Total: 32 << 20})
	var table Table
	var client countingClient
	table.SetBudget(budget)
	k := table.Subscribe(&client, Mode{})
	for i := range 3000 {
		table.Track(k, fmt.Appendf(nil, "%1000d", i))
	}
	keys, _, _, _ := table.Stats()
	used := budget.Usage().Retained
	if used > 1<<20 || used < int64(keys)*1000 || keys < 900 || keys+client.invalidations != 3000 {
		t.Errorf("%d keys in %d bytes, and %d invalidations", keys, used, client.invalidations)
	}
	table.Unsubscribe(k)
	if used := budget.Usage().Retained; used != 0 {
		t.Errorf("%d bytes are charged without a client", used)
	}
}
