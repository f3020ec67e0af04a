package snapshot

// Held is the former name of [PinnedCheckpoint].
//
// Deprecated: Use [PinnedCheckpoint].
type Held = PinnedCheckpoint
