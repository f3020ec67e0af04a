package backend

import (
	"bytes"
	"context"

	"repld/internal/base/slots"
)

// Gate keeps clients from a group's data during or after a reshard. It is never modified.
type Gate struct {
	// Held makes commands wait, and then fail with TRYAGAIN. Otherwise the data has moved.
	Held    bool
	Message string     // of the error, without its code
	Map     *slots.Map // where cluster clients are sent; nil if they get the error
	FeedEnd string     // for a feed reader that has all changes; "" while this node lacks some
	// Relay names the stream in which the new cluster's published messages arrive, or is "".
	Relay string
}

// IsRelayed reports whether [Gate.Relay] covers a channel or pattern. Keyspace notifications
// concern only the shard that sends them.
func IsRelayed(channel []byte) bool { return !bytes.HasPrefix(channel, []byte("__key")) }

// ErrFrozen refuses a submission that met a [Gate]. Nothing of it was evaluated.
var ErrFrozen = Errorf("TRYAGAIN", "this group is closed for a reshard. Nothing was written")

type withoutEffectsKey struct{}

// WithoutEffects marks the context of a submission that only reads what the group has done, so that
// it is evaluated although the sequencer is frozen. A record with effects is still refused.
func WithoutEffects(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutEffectsKey{}, true)
}

// IsWithoutEffects reports whether ctx comes from [WithoutEffects].
func IsWithoutEffects(ctx context.Context) bool { return ctx.Value(withoutEffectsKey{}) != nil }

// Resharder connects a server to the reshard of its group.
type Resharder interface {
	// Gate returns nil if clients are served. It costs one atomic load.
	Gate() *Gate
	// Handle executes REPLD.RESHARD. It may block until ctx ends.
	Handle(ctx context.Context, request []byte) (reply, data []byte)
}

// Freezer is implemented by the [Sequence] of an internal submission.
type Freezer interface {
	// Freeze refuses all later submissions of clients, ends their waits, and refuses internal
	// records that change data, until the sequencer is thawed or the epoch ends.
	Freeze()
}
