package group

import (
	"context"
	"time"

	"repld/internal/group/peers"
	"repld/wal"
)

// peerEpochs is the call by which a node that is about to give up its log learns what of it the new history has: GET, wal.Epochs. Nodes of version 1.0 do not know it.
const peerEpochs = "/peer/v1/epochs"

// epochsWait bounds the question. Without an answer the whole log is copied, which takes longer.
const epochsWait = 5 * time.Second

// epochsOf asks a peer for the history of epochs of its log.
func epochsOf(ctx context.Context, others *peers.Others, peer string) (wal.Epochs, error) {
	ctx, cancel := context.WithTimeout(ctx, epochsWait)
	defer cancel()
	var e wal.Epochs
	err := others.Call(ctx, peer, peerEpochs, nil, &e)
	return e, err
}
