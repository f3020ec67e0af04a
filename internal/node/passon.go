package node

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
)

// passedOn are the requests of people at a witness that a node with data answers. None of them reads keys or replaces data: with a witness's certificate nobody may.
var passedOn = []string{admin.PathPause, admin.PathDrill, admin.PathBackup, admin.PathCheckpoints, admin.PathReceipt}

// passOn has a node with data answer what the witness cannot: the active, if it is connected.
func (w *Witness) passOn(own http.Handler) http.Handler {
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if !slices.Contains(passedOn, r.URL.Path) {
			own.ServeHTTP(out, r)
			return
		}
		node, err := w.dataNode()
		if err != nil {
			peers.Fail(out, http.StatusServiceUnavailable, err)
			return
		}
		w.peers.Pass(out, r, node)
	})
}

// dataNode is one that answers.
func (w *Witness) dataNode() (string, error) {
	linked := slices.DeleteFunc(peers.Linked(w.mesh), w.o.IsWitness)
	if holder := w.fence.Holder(); slices.Contains(linked, holder) {
		return holder, nil
	}
	if node := cmp.Or(linked...); node != "" {
		return node, nil
	}
	return "", &admin.Error{Code: admin.CodeFailed, Message: "node " + w.o.Name + " is a witness, and no data node is connected to handle this request"}
}

var _ admin.Journal = witnessAPI{}

// Events implements admin.Journal: the witness has one of its own.
func (a witnessAPI) Events(seq uint64, limit int) ([]events.Event, <-chan struct{}) {
	return a.events.Since(seq, limit)
}

// History implements admin.Journal. It is that of the cluster. A node with data that asks all others what they know is told nothing: it would be asked again.
func (a witnessAPI) History(ctx context.Context, local bool) (all []admin.Epoch, err error) {
	if local {
		return nil, nil
	}
	node, err := a.dataNode()
	if err == nil {
		err = a.peers.Call(ctx, node, peers.PathAdmin+admin.PathHistory, nil, &all)
	}
	return all, err
}
