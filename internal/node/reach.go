package node

import (
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"repld/failover/raftstore"
	"repld/internal/base/admit"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/replicate"
)

// What a witness may ask of the other nodes. It votes and tells who is who; whoever has its certificate reads and writes no data by it. All else between nodes is for those that
// hold data, what is added later too, until it is named here.
var (
	witnessStreams = []string{peers.StreamHTTP, raftstore.KindRaft, raftstore.KindCall}
	witnessCalls   = []string{
		peers.PathState, peers.PathSurvey, peers.PathStatus, peers.PathRoster,
		// What a person asks for at the witness is passed on.
		peers.PathAdmin + admin.PathStatus, peers.PathAdmin + admin.PathPromote, peers.PathAdmin + admin.PathDemote, peers.PathAdmin + admin.PathSwitchover, peers.PathAdmin + admin.PathVerify, peers.PathAdmin + admin.PathHistory, peers.PathAdmin + admin.PathCheckup,
		peers.PathAdmin + admin.PathPause, peers.PathAdmin + admin.PathDrill, peers.PathAdmin + admin.PathBackup, peers.PathAdmin + admin.PathCheckpoints, peers.PathAdmin + admin.PathReceipt,
	}
)

// holdToRole has a mesh refuse the streams that a peer's role has no part in.
func holdToRole(m *replicate.MeshOptions, o *Options, notes *admit.Notes) {
	m.MayOpen = func(peer replicate.PeerInfo, kind string) error {
		if !o.IsWitness(peer.Node) || slices.Contains(witnessStreams, kind) {
			return nil
		}
		notes.Say(peer.Node+" "+kind, "stream of a witness refused", slog.String("peer", peer.Node), slog.String("addr", peer.Remote), slog.String("kind", kind))
		return fmt.Errorf("node %s is a witness: a stream of kind %s is for nodes that hold data", peer.Node, kind)
	}
}

// onlyFor refuses the calls that the caller's role has no part in.
func onlyFor(o *Options, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from := admin.CallerOf(r.Context()).Node
		if o.IsWitness(from) && !slices.Contains(witnessCalls, r.URL.Path) {
			peers.Fail(w, http.StatusForbidden, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("node %s is a witness: %s is for nodes that hold data", from, strings.TrimPrefix(r.URL.Path, peers.PathAdmin))})
			return
		}
		next.ServeHTTP(w, r)
	})
}
