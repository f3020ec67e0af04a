package eviction

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"repld/internal/base/quiesce"
	"repld/internal/kv"
)

// Limit is a size limit with its eviction rule.
type Limit = kv.SizeLimit

// While the configured limit differs from the stored one, the active polls the other data nodes.
const (
	checkInterval = 250 * time.Millisecond
	pollInterval  = 2 * time.Second
	pollTimeout   = 500 * time.Millisecond
)

// Configured returns the limit in this node's configuration.
func (e *Evictor) Configured() Limit { return *e.configured.Load() }

// Reload sets the configured limit. On the active, a change applies without the other nodes, so
// that an operator can raise the limit while one of them is down. So does a more lenient limit with
// which the node was started.
func (e *Evictor) Reload(l Limit) {
	if e.Configured().Equal(l) && !e.relaxesStored(l) {
		return
	}
	if e.o.Active() {
		e.reloaded.Store(&l)
		e.o.Quiescence.Wake()
	}
	e.configured.Store(&l)
}

func (e *Evictor) relaxesStored(l Limit) bool {
	size, open := e.o.Seq.SizeStatus()
	return open && !l.Equal(size.Limit) && relaxes(l, size.Limit)
}

// Opened is called when this node has become the active. Until it tracks the use of keys, it evicts
// none, and the keys that clients use meanwhile would count as the oldest.
func (e *Evictor) Opened() {
	select {
	case e.opened <- struct{}{}:
	default:
	}
}

// RunLimitUpdates stores the configured limit when that is due, until ctx ends. It is not a
// background job, because it waits for other nodes.
func (e *Evictor) RunLimitUpdates(ctx context.Context) error {
	t := e.o.Quiescence.Ticker(checkInterval, quiesce.Interval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-e.opened:
		case <-ctx.Done():
			return nil
		}
		if size, open := e.o.Seq.SizeStatus(); open && e.o.Active() {
			e.trackRecency(size.Limit)
			e.applyConfigured(ctx, size.Limit)
			e.compared.Store(true)
			continue
		}
		if !e.o.Active() {
			e.trackRecency(Limit{})
		}
		e.compared.Store(false)
		e.nextPoll = time.Time{}
		e.reloaded.Store(nil)
		e.o.Alarms.Clear(AlarmFull)
		e.o.Alarms.Clear(AlarmPending)
	}
}

// applyConfigured replaces the stored limit if that is due.
func (e *Evictor) applyConfigured(ctx context.Context, stored Limit) {
	want := e.configured.Load()
	if want.Equal(stored) {
		e.reloaded.CompareAndSwap(want, nil)
		e.o.Alarms.Clear(AlarmPending)
		return
	}
	var err error
	if e.reloaded.Load() != want {
		if time.Now().Before(e.nextPoll) {
			return
		}
		e.nextPoll = time.Now().Add(pollInterval)
		err = e.checkPeers(ctx, *want)
	}
	if err != nil && relaxes(*want, stored) {
		err = fmt.Errorf("%w. To apply them without that node, run replctl reload on this one", err)
	}
	if err == nil {
		err = e.o.Seq.WriteRecord(ctx, e.o.Now(), func(t *kv.Txn) error { return t.SetSizeLimit(*want) })
	}
	if err != nil {
		e.o.Alarms.Raise(AlarmPending, fmt.Sprintf("this node's settings limits.size and evict are not in force: %v", err))
		return
	}
	if want.IsSet() {
		e.trackRecency(*want)
	}
	e.o.Logger.Info("size limit changed", "bytes", want.Bytes, "evict_policy", want.Policy,
		"evict_keys", want.Keys, "evict_databases", want.Databases)
	e.reloaded.CompareAndSwap(want, nil)
	e.o.Alarms.Clear(AlarmPending)
}

// checkPeers returns an error unless all other data nodes are configured with want.
func (e *Evictor) checkPeers(ctx context.Context, want Limit) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	limits, err := e.o.PeerLimits(ctx)
	if err != nil {
		return err
	}
	for _, node := range slices.Sorted(maps.Keys(limits)) {
		if !limits[node].Equal(want) {
			return fmt.Errorf("node %s has other values; set the same on all data nodes, then run systemctl reload repld", node)
		}
	}
	return nil
}
