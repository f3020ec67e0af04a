package node

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"repld/internal/group/peers"
	"repld/internal/operate/admin"
)

// withProxy sends the requests that are declared with [admin.WitnessProxies] to a data node, and
// all others to own.
func (w *Witness) withProxy(own http.Handler) http.Handler {
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if !admin.ProxiedByWitness(r.URL.Path) {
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

// epochHistory asks a data node for the epochs. It returns nothing for a local request,
// which comes from a data node and would otherwise be sent back to one.
func (w *Witness) epochHistory(ctx context.Context, of admin.Scope) (all []admin.Epoch, err error) {
	if of.Local {
		return nil, nil
	}
	node, err := w.dataNode()
	if err == nil {
		err = w.peers.Call(ctx, node, peers.PathAdmin+admin.EpochHistory.Path, nil, &all)
	}
	return all, err
}
