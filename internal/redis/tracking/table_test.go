package tracking

import "testing"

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
