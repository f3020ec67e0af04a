package group

import (
	"context"
	"time"

	"repld/internal/group/peers"
	"repld/wal"
)

// peerEpochs is the path of a GET call that returns wal.Epochs. A node that is about to discard its
// log uses it to learn which part of the log the new history contains. Version 1.0 does not support
// it.
const peerEpochs = "/peer/v1/epochs"

// epochsTimeout limits the call. Without a reply the whole log is copied, which takes longer.
const epochsTimeout = 5 * time.Second

// fetchEpochs returns the epoch history of a peer's log.
func fetchEpochs(ctx context.Context, others *peers.Client, peer string) (wal.Epochs, error) {
	ctx, cancel := context.WithTimeout(ctx, epochsTimeout)
	defer cancel()
	var e wal.Epochs
	err := others.Call(ctx, peer, peerEpochs, nil, &e)
	return e, err
}
