package daemon

import (
	"context"
	"time"
)

// moduleRetryInterval is how soon a node enables the modules of loadmodule once that is possible.
const moduleRetryInterval = 250 * time.Millisecond

// loadModules applies the directives loadmodule. A single node does so before it admits clients.
// If the node is not the active or the write is refused, it keeps trying until ctx ends.
func (d *daemon) loadModules(ctx context.Context) (wait func()) {
	warned := false
	try := func() bool {
		done, err := d.data.EnableModules(ctx, d.process.o.Redis.Modules)
		if err != nil && !warned && ctx.Err() == nil {
			d.logger.Warn("loadmodule is not in effect yet", "error", err)
			warned = true
		}
		return done
	}
	if try() {
		return func() {}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for done := false; !done; done = try() {
			select {
			case <-ctx.Done():
				return
			case <-time.After(moduleRetryInterval):
			}
		}
	}()
	return func() { <-ended }
}
