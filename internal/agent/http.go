package agent

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"repld/wal"
)

// Handler serves /livez, /readyz and /metrics. /readyz returns 503 and the cause while the agent
// is not [Agent.Ready].
func (a *Agent) Handler() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collectors.NewGoCollector())
	registry.MustRegister(prometheus.CollectorFunc(a.collect))
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /livez", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := a.Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	return mux
}

func (a *Agent) collect(out chan<- prometheus.Metric) {
	add := func(kind prometheus.ValueType) func(name, help string, value float64) {
		return func(name, help string, value float64) {
			out <- prometheus.MustNewConstMetric(prometheus.NewDesc("repld_"+name, help, nil, nil), kind, value)
		}
	}
	gauge, counter := add(prometheus.GaugeValue), add(prometheus.CounterValue)
	cluster, stats := a.cluster.state(), a.server.Stats()
	ready := 0.0
	if a.Ready() == nil {
		ready = 1
	}
	gauge("agent_ready", "1 if the agent reaches the active", ready)
	gauge("agent_epoch", "the epoch of the last active that the agent has reached", float64(cluster.epoch))
	gauge("agent_nodes", "addresses of data nodes that the agent knows", float64(cluster.known))
	gauge("agent_nodes_connected", "addresses to which the agent is connected", float64(cluster.reached))
	gauge("agent_clients", "connections of the agent's clients", float64(stats.Clients))
	gauge("agent_memory_used_bytes", "the part of the agent's memory budget that its clients hold", float64(a.o.Memory.Usage().Used()))
	var ends float64
	if !cluster.certificateEnds.IsZero() {
		ends = float64(cluster.certificateEnds.Unix())
	}
	gauge("agent_certificate_expiry_timestamp_seconds", "when the certificate in the agent's folder expires; 0 if there is none", ends)
	counter("agent_active_changes_total", "actives that the agent has followed", float64(a.cluster.changes.Load()))
	counter("agent_commands_total", "commands that the agent has answered", float64(stats.Commands))
	counter("agent_errors_total", "commands that the agent has answered with an error", float64(stats.Errors))
	counter("agent_refusals_total", "commands and connections refused for lack of rights, memory or an active",
		float64(a.server.AgentRefusals()))
	counter("agent_unknown_outcomes_total", "requests of the agent whose outcome could not be determined", float64(stats.UnknownOutcomes))
}

// state is what the metrics show of the cluster.
type state struct {
	epoch           wal.Epoch
	known, reached  int
	certificateEnds time.Time // zero without a certificate
}

func (c *cluster) state() state {
	c.mu.Lock()
	defer c.mu.Unlock()
	st := state{epoch: c.Report().Epoch, known: len(c.nodes)}
	for _, n := range c.nodes {
		if n.stream != nil {
			st.reached++
		}
	}
	if config := c.folder.TLS; config != nil && len(config.Certificates) > 0 && config.Certificates[0].Leaf != nil {
		st.certificateEnds = config.Certificates[0].Leaf.NotAfter
	}
	return st
}
