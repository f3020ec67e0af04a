package node

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"repld/internal/group"
	"repld/internal/redis/server"
)

// processMetrics collects the client and logging metrics at each scrape.
type processMetrics struct {
	server  *server.Server
	logLost func() uint64
}

// Describe implements prometheus.Collector. The collector is unchecked, because its metrics depend
// on the options.
func (m processMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m processMetrics) Collect(out chan<- prometheus.Metric) {
	c := m.server.Stats()
	gauge := func(name, help string, v float64) {
		out <- prometheus.MustNewConstMetric(group.NewMetricDesc(name, help), prometheus.GaugeValue, v)
	}
	count := func(name, help string, v float64) {
		out <- prometheus.MustNewConstMetric(group.NewMetricDesc(name, help), prometheus.CounterValue, v)
	}
	if lost := m.logLost; lost != nil {
		count("log_lines_lost_total", "lines of the program's own log that were dropped because nobody read them", float64(lost()))
	}
	gauge("clients", "client connections", float64(c.Clients))
	count("connections_total", "client connections accepted", float64(c.Connections))
	count("commands_total", "commands executed", float64(c.Commands))
	count("command_errors_total", "commands that were answered with an error", float64(c.Errors))
	count("unknown_outcomes_total", "writes that were answered with -UNKNOWN", float64(c.UnknownOutcomes))
	count("net_input_bytes_total", "bytes read from clients", float64(c.NetInput))
	count("net_output_bytes_total", "bytes written to clients", float64(c.NetOutput))
}

// MonitoringHandler returns the read-only handler of the monitoring port, which serves metrics and
// health checks. A health check returns 200 or 503. /livez passes while the process runs, /readyz
// while the node serves clients or is a valid replica, and /active and /standby according to the
// role.
func (n *Node) MonitoringHandler() http.Handler {
	reg := prometheus.NewRegistry()
	n.registerMetrics(reg)
	if n.o.Groups == nil {
		registerProcessMetrics(n.o.withLabels(reg))
	}
	mux := http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(reg, promhttp.HandlerOpts{}))
	mux.Handle("/", statusPage(n.group.API(), n.events, n.o.Hosts))
	health := func(path string, ok func() bool) {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			if !ok() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})
	}
	health("/livez", func() bool { return true })
	health("/readyz", n.isReady)
	health("/active", n.group.Active)
	health("/standby", func() bool { return n.group.IsFollowing() })
	return mux
}

func (n *Node) registerMetrics(to prometheus.Registerer) {
	n.o.withLabels(to).MustRegister(n.group.Metrics(), processMetrics{n.server, n.o.LogLost})
	n.registerSlotMetrics(n.o.withLabels(to))
}

func (n *Node) isReady() bool { return n.group.Ready() == nil }

func registerProcessMetrics(to prometheus.Registerer) {
	to.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collectors.NewGoCollector())
}

// withLabels wraps r to add the cluster, node and group labels.
func (o *Options) withLabels(r prometheus.Registerer) prometheus.Registerer {
	labels := prometheus.Labels{"cluster": o.Cluster, "node": o.Name}
	if o.Groups != nil {
		labels["group"] = o.Group
	}
	return prometheus.WrapRegistererWith(labels, r)
}

// MonitoringHandler serves Node.MonitoringHandler for each group, and the metrics of all groups at
// /metrics. The process is ready when all its groups are.
func (g *Groups) MonitoringHandler() http.Handler {
	own := prometheus.NewRegistry()
	labelled := prometheus.WrapRegistererWith(prometheus.Labels{"cluster": g.o.Cluster, "node": g.o.Node}, own)
	up := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "repld_group_up", Help: "1 while the group runs on this node"}, []string{"group"})
	labelled.MustRegister(up)
	registerProcessMetrics(labelled)
	mux := g.route(func(p *groupEntry) http.Handler { return p.web })
	g.monitorDirectory(mux, labelled)
	mux.HandleFunc("/metrics", func(w http.ResponseWriter, r *http.Request) {
		all := prometheus.Gatherers{own}
		for name, at := range g.entries {
			switch p := at.Load(); {
			case p.removed:
				up.DeleteLabelValues(name)
			case p.down != nil:
				up.WithLabelValues(name).Set(0)
			default:
				up.WithLabelValues(name).Set(1)
				all = append(all, p.metrics)
			}
		}
		promhttp.HandlerFor(all, promhttp.HandlerOpts{}).ServeHTTP(w, r)
	})
	mux.HandleFunc("/livez", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/readyz", func(w http.ResponseWriter, _ *http.Request) {
		for _, at := range g.entries {
			if p := at.Load(); !p.removed && (p.down != nil || !p.isReady()) {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
		}
	})
	return mux
}
