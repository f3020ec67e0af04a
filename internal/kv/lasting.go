package kv

import "context"

// lasting is a context for a compaction that is asked of Pebble on behalf of ctx. It does not end with that: Pebble (v2.1.7) would forget the request, but not that it has chosen the compaction, and
// panic when that is permitted. It ends when the state fails, because nothing is permitted from then on.
func (s *Store) lasting(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		select {
		case <-s.health.dead:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}
