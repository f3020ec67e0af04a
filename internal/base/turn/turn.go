// Package turn has a mutex for what is held while a disk or a peer is waited for.
//
// It is a channel, because testing/synctest counts who waits for a channel as waiting: simulated time goes on while the holder waits for it, and with a sync.Mutex it would stand still for good.
package turn

// Mutex is one; New makes it.
type Mutex chan struct{}

// New returns a Mutex that nobody holds.
func New() Mutex { return make(Mutex, 1) }

// Lock waits until nobody else has the turn.
func (m Mutex) Lock() { m <- struct{}{} }

// Unlock gives the turn back.
func (m Mutex) Unlock() { <-m }
