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

// proxiedPaths are the admin requests that a witness proxies to a data node. None of them reads
// keys or replaces data, which a witness's certificate must not allow.
var proxiedPaths = []string{admin.PathPause, admin.PathDrill, admin.PathBackup, admin.PathCheckpoints, admin.PathReceipt, admin.PathFailback}

// withProxy sends requests for proxiedPaths to a data node, and all others to own.
func (w *Witness) withProxy(own http.Handler) http.Handler {
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if !slices.Contains(proxiedPaths, r.URL.Path) {
			own.ServeHTTP(out, r)
			return
		}
		node, err := w.dataNode()
		if err != nil {
			peers.WriteError(out, http.StatusServiceUnavailable, err)
			return
		}
		w.peers.Proxy(out, r, node)
	})
}

// dataNode returns a connected data node, preferably the active.
func (w *Witness) dataNode() (string, error) {
	linked := slices.DeleteFunc(peers.ConnectedPeers(w.mesh), w.o.IsWitness)
	if holder := w.fence.Holder(); slices.Contains(linked, holder) {
		return holder, nil
	}
	if node := cmp.Or(linked...); node != "" {
		return node, nil
	}
	return "", &admin.Error{Code: admin.CodeFailed, Message: "node " + w.o.Name + " is a witness, and no data node is connected to handle this request"}
}

var _ admin.Journal = witnessAPI{}

// Events implements admin.Journal with the witness's own event journal.
func (a witnessAPI) Events(seq uint64, limit int) ([]events.Event, <-chan struct{}) {
	return a.events.Since(seq, limit)
}

// History implements admin.Journal by querying a data node. It returns nothing for a local request,
// which comes from a data node and would otherwise be sent back to one.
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
