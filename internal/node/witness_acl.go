package node

import (
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"repld/failover/raftstore"
	"repld/internal/base/connlimit"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/replicate"
)

// These are the streams and calls that a witness may use. They suffice for voting and discovery,
// but a witness's certificate gives no access to data. Everything else, including future additions,
// is restricted to data nodes unless it is listed here.
var (
	witnessStreams = []string{peers.StreamHTTP, raftstore.KindRaft, raftstore.KindCall}
	witnessCalls   = []string{peers.PathState, peers.PathSurvey, peers.PathStatus, peers.PathRoster}
	// witnessAdminCalls are the operator's requests that a witness may pass on. None of them reads
	// keys or replaces data. The list is not derived from the declarations in package admin, so
	// that a mistake there gives no access.
	witnessAdminCalls = []string{
		admin.Status.Path, admin.EpochHistory.Path, admin.Checkups.Path,
		admin.Promote.Path, admin.Demote.Path, admin.Switchover.Path, admin.PauseFailover.Path, admin.ChangeFailback.Path,
		admin.Verify.Path, admin.CheckReceipt.Path, admin.Drill.Path, admin.Backup.Path, admin.Checkpoints.Path,
	}
)

// isDataPeer reports whether a peer is a known data node. Any other one counts as a witness.
func (o *Options) isDataPeer(peer string) bool { return slices.Contains(o.DataPeers(), peer) }

// restrictStreamsByRole makes a mesh reject streams that the peer's role does not allow, whichever
// side opens them. A witness that claims an epoch is therefore never followed.
func restrictStreamsByRole(m *replicate.MeshOptions, o *Options, limiter *connlimit.LogLimiter) {
	may := func(peer, kind string) error {
		if slices.Contains(witnessStreams, kind) || o.isDataPeer(peer) {
			return nil
		}
		return fmt.Errorf("node %s is a witness: streams of kind %s are restricted to data nodes", peer, kind)
	}
	m.MayAsk = may
	m.MayOpen = func(peer replicate.PeerInfo, kind string) error {
		err := may(peer.Node, kind)
		if err != nil {
			limiter.Log(peer.Node+" "+kind, "stream of a witness refused", slog.String("peer", peer.Node), slog.String("addr", peer.Remote), slog.String("kind", kind))
		}
		return err
	}
}

// witnessMayCall reports whether a witness may request path on the peer port.
func witnessMayCall(path string) bool {
	if call, ok := strings.CutPrefix(path, peers.PathAdmin); ok {
		return slices.Contains(witnessAdminCalls, call)
	}
	return slices.Contains(witnessCalls, path)
}

// restrictCallsByRole rejects calls that the caller's role does not allow.
func restrictCallsByRole(o *Options, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from := admin.CallerOf(r.Context()).Node
		if !witnessMayCall(r.URL.Path) && !o.isDataPeer(from) {
			call := strings.TrimPrefix(r.URL.Path, peers.PathAdmin)
			refusal := admin.RefusedErrorf("node %s is a witness: %s is restricted to data nodes", from, call)
			peers.WriteError(w, http.StatusForbidden, refusal)
			return
		}
		next.ServeHTTP(w, r)
	})
}
