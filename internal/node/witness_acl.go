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
	witnessCalls   = []string{
		peers.PathState, peers.PathSurvey, peers.PathStatus, peers.PathRoster,
		// Operator requests that the witness proxies.
		peers.PathAdmin + admin.PathStatus, peers.PathAdmin + admin.PathPromote, peers.PathAdmin + admin.PathDemote, peers.PathAdmin + admin.PathSwitchover, peers.PathAdmin + admin.PathVerify, peers.PathAdmin + admin.PathHistory, peers.PathAdmin + admin.PathCheckup,
		peers.PathAdmin + admin.PathPause, peers.PathAdmin + admin.PathDrill, peers.PathAdmin + admin.PathBackup, peers.PathAdmin + admin.PathCheckpoints, peers.PathAdmin + admin.PathReceipt,
		peers.PathAdmin + admin.PathFailback,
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

// restrictCallsByRole rejects calls that the caller's role does not allow.
func restrictCallsByRole(o *Options, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from := admin.CallerOf(r.Context()).Node
		if !slices.Contains(witnessCalls, r.URL.Path) && !o.isDataPeer(from) {
			peers.WriteError(w, http.StatusForbidden, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("node %s is a witness: %s is restricted to data nodes", from, strings.TrimPrefix(r.URL.Path, peers.PathAdmin))})
			return
		}
		next.ServeHTTP(w, r)
	})
}
