package node

import (
	"context"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"repld/internal/group/api"
	"repld/internal/operate/admin"
)

// newAdminServer returns the admin API of a witness. It answers the queries below itself, and
// forwards or refuses all other calls as their declarations say.
func (w *Witness) newAdminServer() *admin.Server {
	s := admin.NewServer(admin.Options{
		Node:         w.o.Name,
		Witness:      &admin.WitnessOptions{Group: w.o.Group, DataNodes: w.o.DataPeers},
		RemoteHolder: w.fence.Holder,
		Peers:        w.peers,
		Logger:       w.logger,
	})
	admin.Status.Handle(s, func(ctx context.Context, of admin.Scope) (admin.ClusterStatus, error) {
		return w.load.AddTo(w.Status(ctx, of.Local), of), nil
	})
	admin.DivergedSuffixes.Handle(s, func(context.Context, admin.None) ([]admin.DivergedSuffix, error) {
		return nil, nil // a witness has no records to quarantine
	})
	admin.Checkups.Handle(s, w.checkups)
	admin.EpochHistory.Handle(s, w.epochHistory)
	admin.HandleReady(s, w.checkReady)
	admin.HandleEvents(s, w.events.Since)
	return s
}

func (w *Witness) checkups(ctx context.Context, of admin.Scope) ([]admin.Checkup, error) {
	own := func(ctx context.Context) admin.Checkup {
		return w.o.ClusterView(w.peers).Diagnose(ctx, w.voter)
	}
	return w.o.ClusterView(w.peers).Checkups(ctx, own, of.Local), nil
}

// checkReady returns nil once the witness has joined the token log and knows its leader.
func (w *Witness) checkReady() error {
	if w.raft == nil {
		return nil
	}
	if st := w.raft.Status(); !st.Started || st.Leader == "" {
		return fmt.Errorf("witness %s does not see a leader of the token log: %s", w.o.Name, st.Waits)
	}
	return nil
}

func (w *Witness) registerMetrics(to prometheus.Registerer) {
	w.o.withLabels(to).MustRegister(witnessMetrics{w}, memberMetrics{&w.member})
}

func (w *Witness) adminAPI() *admin.Server { return w.admin }

func (w *Witness) isReady() bool { return w.checkReady() == nil }

// witnessMetrics collects a witness's metrics at each scrape.
type witnessMetrics struct{ w *Witness }

// Describe implements prometheus.Collector.
func (m witnessMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m witnessMetrics) Collect(out chan<- prometheus.Metric) {
	s := m.w.status()
	gauge := func(name, help string, v float64) {
		out <- prometheus.MustNewConstMetric(api.NewMetricDesc(name, help), prometheus.GaugeValue, v)
	}
	out <- prometheus.MustNewConstMetric(api.NewMetricDesc("role", "1 for the node's role, 0 for the others", "role"), prometheus.GaugeValue, 1, admin.RoleWitness)
	gauge("epoch", "highest epoch that this node has accepted", float64(s.Epoch))
	api.TokenMetrics(s.Token, gauge)
}
