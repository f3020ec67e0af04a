package node

import (
	"context"
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"repld/internal/group"
	"repld/internal/operate/admin"
	"repld/wal"
)

// witnessAPI is the admin.Handler of a witness. It reports the cluster's status itself and forwards
// requests that need a data node.
type witnessAPI struct{ *Witness }

var (
	_ admin.Handler            = witnessAPI{}
	_ admin.DiagnosticsHandler = witnessAPI{}
)

// Checkups implements admin.DiagnosticsHandler.
func (a witnessAPI) Checkups(ctx context.Context, local bool) ([]admin.Checkup, error) {
	own := func(ctx context.Context) admin.Checkup {
		return group.Diagnose(ctx, &a.o.Options, a.mesh, a.voter.Clocks)
	}
	return group.GatherCheckups(ctx, &a.o.Options, own, a.peers, local), nil
}

// Status implements admin.Handler.
func (a witnessAPI) Status(ctx context.Context, local bool) (admin.ClusterStatus, error) {
	return a.Witness.Status(ctx, local), nil
}

// errNeedsDataNode returns the error for a request that only a data node can serve.
func (a witnessAPI) errNeedsDataNode(what string) error {
	return &admin.Error{Code: admin.CodeUsage, Message: fmt.Sprintf("node %s is a witness and holds no data: %s", a.o.Name, what)}
}

// Promote implements admin.Handler.
func (a witnessAPI) Promote(ctx context.Context, req admin.PromoteRequest, emit func(admin.Event)) (admin.PromoteResult, error) {
	other := req.Node
	if other == "" || other == a.o.Name {
		return admin.PromoteResult{}, a.errNeedsDataNode("name the node to promote")
	}
	req.Node = ""
	end, err := a.peers.Forward(ctx, other, admin.PathPromote, req, emit)
	return admin.ValueOrZero(end.Promote), err
}

// Demote implements admin.Handler.
func (a witnessAPI) Demote(ctx context.Context, req admin.DemoteRequest, emit func(admin.Event)) error {
	other := req.Node
	if other == "" || other == a.o.Name {
		return a.errNeedsDataNode("name the node to demote")
	}
	req.Node = ""
	_, err := a.peers.Forward(ctx, other, admin.PathDemote, req, emit)
	return err
}

// activeNode returns the node to which requests for the active are forwarded.
func (a witnessAPI) activeNode() (string, error) {
	if h := a.fence.Holder(); h != "" {
		return h, nil
	}
	return "", &admin.Error{Code: admin.CodeNoActive, Message: "no active is known"}
}

// Switchover implements admin.Handler.
func (a witnessAPI) Switchover(ctx context.Context, req admin.SwitchoverRequest, emit func(admin.Event)) (admin.PromoteResult, error) {
	active, err := a.activeNode()
	if err != nil {
		return admin.PromoteResult{}, err
	}
	end, err := a.peers.Forward(ctx, active, admin.PathSwitchover, req, emit)
	return admin.ValueOrZero(end.Promote), err
}

// Verify implements admin.Handler.
func (a witnessAPI) Verify(ctx context.Context, req admin.VerifyRequest, emit func(admin.Event)) (admin.VerifyResult, error) {
	active, err := a.activeNode()
	if err != nil {
		return admin.VerifyResult{}, err
	}
	end, err := a.peers.Forward(ctx, active, admin.PathVerify, req, emit)
	return admin.ValueOrZero(end.Verify), err
}

// DivergedSuffixes implements admin.Handler. A witness has no quarantined records.
func (a witnessAPI) DivergedSuffixes(context.Context) ([]admin.DivergedSuffix, error) {
	return nil, nil
}

// LogFrames implements admin.Handler.
func (a witnessAPI) LogFrames(context.Context, wal.LSN, wal.LSN) ([]admin.LogFrame, error) {
	return nil, a.errNeedsDataNode("run the command on a data node")
}

// Ready implements admin.Handler. A witness is ready once it has joined the token log and knows its
// leader.
func (a witnessAPI) Ready(context.Context) error {
	if a.raft == nil {
		return nil
	}
	if st := a.raft.Status(); !st.Started || st.Leader == "" {
		return fmt.Errorf("witness %s does not see a leader of the token log: %s", a.o.Name, st.Waits)
	}
	return nil
}

// MonitoringHandler returns the read-only handler of the monitoring port.
func (w *Witness) MonitoringHandler() http.Handler {
	reg := prometheus.NewRegistry()
	w.registerMetrics(reg)
	mux := http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(reg, promhttp.HandlerOpts{}))
	mux.Handle("/", statusPage(witnessAPI{w}, w.o.Hosts))
	health := func(path string, ok func() bool) {
		mux.HandleFunc(path, func(rw http.ResponseWriter, _ *http.Request) {
			if !ok() {
				rw.WriteHeader(http.StatusServiceUnavailable)
			}
		})
	}
	health("/livez", func() bool { return true })
	health("/readyz", w.isReady)
	health("/active", func() bool { return false })
	health("/standby", func() bool { return false })
	return mux
}

func (w *Witness) registerMetrics(to prometheus.Registerer) {
	w.o.withLabels(to).MustRegister(witnessMetrics{w})
}

func (w *Witness) isReady() bool { return witnessAPI{w}.Ready(context.Background()) == nil }

// witnessMetrics collects a witness's metrics at each scrape.
type witnessMetrics struct{ w *Witness }

// Describe implements prometheus.Collector.
func (m witnessMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m witnessMetrics) Collect(out chan<- prometheus.Metric) {
	s := m.w.status()
	gauge := func(name, help string, v float64) {
		out <- prometheus.MustNewConstMetric(group.NewMetricDesc(name, help), prometheus.GaugeValue, v)
	}
	out <- prometheus.MustNewConstMetric(group.NewMetricDesc("role", "1 for the node's role, 0 for the others", "role"), prometheus.GaugeValue, 1, admin.RoleWitness)
	gauge("epoch", "highest epoch that this node has accepted", float64(s.Epoch))
	gauge("alarms", "alarms raised", float64(m.w.alarms.Count()))
	group.TokenMetrics(s.Token, gauge)
}
