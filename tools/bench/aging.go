package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"repld/test/support/cluster/harness"
)

// Names of the series of the aging benchmark.
const (
	seriesAll     = "repld"
	seriesNoCache = "repld, without the cache"
	seriesKvrocks = "Kvrocks, without the cache"
)

// agingReport is the table of the aging benchmark, and the samples from which it is computed.
type agingReport struct {
	largeReport
	Samples []agingSample `json:"samples"`
}

// agingSample describes one slice of load, and the server at its end.
type agingSample struct {
	Series    string  `json:"series"`
	Minute    float64 `json:"minute"`
	PerSecond float64 `json:"per_second"`
	P99       float64 `json:"p99_ms"`
	CPU       float64 `json:"cpu_us_per_operation"`
	ClientCPU float64 `json:"generator_cpu_us_per_operation"`
	Disk      float64 `json:"disk_mib"`
	Live      float64 `json:"live_mib"`
	Memory    float64 `json:"memory_mib"`
}

// agingRun runs the parts that -aging names. After an error it still prints what it has measured.
func agingRun(ctx context.Context, o options) error {
	if !slices.Contains([]string{"all", "churn", "trim", "scripts"}, o.aging) {
		return fmt.Errorf("-aging: %q is not all, churn, trim or scripts", o.aging)
	}
	if o.keys < minAgingKeys || o.value > 16<<10 || o.agingTime < 5*time.Second {
		return fmt.Errorf("-aging needs -keys of at least %d, -value of at most 16384 and -aging-time of at least 5s", minAgingKeys)
	}
	r := &agingReport{largeReport: largeReport{Systems: []string{nameRepld}, Machine: machineFacts(o)}}
	r.Title = fmt.Sprintf("aging: %v, %d elements in each workload, values of %d bytes, cache %d MiB",
		o.agingTime, o.keys, o.value, o.cacheMiB)
	var churnErr, trimErr, scriptErr error
	if o.aging == "all" || o.aging == "churn" {
		churnErr = errors.Join(r.measureChurn(ctx, o), r.plotSamples(o.plot))
	}
	if o.aging == "all" || o.aging == "trim" {
		trimErr = r.measureTrims(ctx, o)
	}
	if o.aging == "all" || o.aging == "scripts" {
		scriptErr = r.measureScripts(ctx, o)
	}
	fmt.Print(r.markdown())
	return errors.Join(churnErr, trimErr, scriptErr, writeJSON(o.json, r))
}

// agingServer is a server with the data of the workloads.
type agingServer struct {
	*singleServer
	data *agingData
}

// startAging starts a server, fills it, and suspends it.
func startAging(ctx context.Context, o options, id string) (_ *agingServer, err error) {
	single, err := newSingleServer(o, id)
	if err != nil {
		return nil, err
	}
	s := &agingServer{single, newAgingData(o)}
	s.beforeStop = func() { s.signal(unix.SIGCONT) }
	if err := s.fill(ctx, o); err != nil {
		err = errors.Join(fmt.Errorf("fill %s: %w", id, err), s.exitErrors())
		s.stop()
		return nil, err
	}
	s.signal(unix.SIGSTOP)
	return s, nil
}

func (s *agingServer) evicts() bool { return s.id != "kvrocks" }

// fill adds the first elements. For repld, it then sets the size limit so that eviction, which
// keeps the size between 90% and 95% of it, holds the present size.
func (s *agingServer) fill(ctx context.Context, o options) error {
	if err := s.restartWithLimit(ctx, o, 1<<40, false); err != nil {
		return err
	}
	if err := s.data.fillQueues(ctx, s.socket); err != nil {
		return err
	}
	if !s.evicts() {
		return s.restart(ctx, o, unix.SIGTERM, true)
	}
	if err := s.data.fillCache(ctx, s.socket); err != nil {
		return err
	}
	if err := s.awaitInfo(ctx, "size_counting", 0); err != nil {
		return err
	}
	used, err := infoField(s.socket, "repld", "size_used_bytes")
	if err != nil {
		return err
	}
	return s.restartWithLimit(ctx, o, used*1000/925, true)
}

// restartWithLimit restarts the server. For repld, it waits until the size limit is in force.
func (s *agingServer) restartWithLimit(ctx context.Context, o options, size int, synced bool) error {
	if !s.evicts() {
		return s.restart(ctx, o, unix.SIGTERM, synced)
	}
	// A node that was suspended must not take the pause for a stalled disk.
	s.settings = harness.Settings{"limits.size": size, "limits.stall": "10m", "evict.keys": []string{cachePrefix + "*"}}
	if err := s.restart(ctx, o, unix.SIGTERM, synced); err != nil {
		return err
	}
	return s.awaitInfo(ctx, "size_limit_bytes", size)
}

func (s *agingServer) awaitInfo(ctx context.Context, field string, want int) error {
	return poll(ctx, &s.deployment, func(context.Context) bool {
		n, err := infoField(s.socket, "repld", field)
		return err == nil && n == want
	})
}

func (s *agingServer) signal(signal unix.Signal) {
	for _, p := range s.all {
		if p.alive() == nil {
			_ = unix.Kill(p.PID(), signal) // the next request reports a server that has exited
		}
	}
}

// diskMiB returns the size of repld's state directory, or of Kvrocks' tables. Both leave out the
// log, which each server retains for its replicas.
func (s *agingServer) diskMiB() (size float64) {
	if !s.evicts() {
		return tablesMiB(s.dir)
	}
	_ = filepath.WalkDir(filepath.Join(s.dir, "groups", "default", "state"), func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil //nolint:nilerr // a compaction has deleted the file
		}
		if info, err := e.Info(); err == nil {
			size += float64(info.Size()) / (1 << 20)
		}
		return nil
	})
	return size
}

func (s *agingServer) liveMiB() (float64, error) {
	bytes := s.data.liveBytes()
	if s.evicts() {
		evicted, err := infoField(s.socket, "stats", "evicted_keys")
		if err != nil {
			return 0, err
		}
		bytes += (s.data.keys + int(s.data.operations[cacheChurn].Load()) - evicted) * s.data.cacheEntryBytes()
	}
	return float64(bytes) / (1 << 20), nil
}

// slice resumes the server, runs the given number of workloads for o.seconds, and suspends it.
func (s *agingServer) slice(ctx context.Context, o options, workloads int) (agingSample, error) {
	s.open = func(_ context.Context, _ row, w *generator) (caller, error) {
		conn, err := dialResp(s.socket)
		return s.data.client(conn, workloads, w.rng), err
	}
	s.signal(unix.SIGCONT)
	defer s.signal(unix.SIGSTOP)
	before := s.data.turn.Load()
	got, err := load(ctx, &s.deployment, row{Clients: largeClients, Pipeline: 1, Value: o.value}, o)
	if err != nil {
		return agingSample{}, errors.Join(err, s.exitErrors())
	}
	live, err := s.liveMiB()
	return agingSample{
		PerSecond: got.PerSecond, P99: 1000 * got.P99.Seconds(),
		CPU: got.Cost.PerOp, ClientCPU: 1e6 * got.Cost.Generator / float64(s.data.turn.Load()-before),
		Disk: s.diskMiB(), Live: live, Memory: float64(s.all[0].rss()) / (1 << 20),
	}, err
}

// agingSeries is a server with the number of workloads that it runs in its slices.
type agingSeries struct {
	name      string
	server    *agingServer
	workloads int
}

// measureChurn runs the workloads for o.agingTime, and then deletes all keys of repld.
func (r *agingReport) measureChurn(ctx context.Context, o options) error {
	node, err := startAging(ctx, o, "repld")
	if err != nil {
		return err
	}
	defer node.stop()
	all := []agingSeries{{seriesAll, node, len(churns)}}
	if slices.Contains(o.systems, "kvrocks") {
		other, err := startAging(ctx, o, "kvrocks")
		if err != nil {
			return err
		}
		defer other.stop()
		all = append(all, agingSeries{seriesKvrocks, other, cacheChurn}, agingSeries{seriesNoCache, node, cacheChurn})
	}
	if err := r.alternate(ctx, o, all); err != nil {
		return err
	}
	r.summarize(o.agingTime)
	r.add("commands repeated after -OOM", float64(node.data.refused.Load()))
	node.signal(unix.SIGCONT)
	return r.measureDeletion(ctx, node, o.agingTime/4)
}

// alternate gives each series a slice in turn, until o.agingTime has passed.
func (r *agingReport) alternate(ctx context.Context, o options, all []agingSeries) error {
	o.seconds = min(2, o.agingTime.Seconds()/60)
	for began := time.Now(); time.Since(began) < o.agingTime; {
		for _, x := range all {
			s, err := x.server.slice(ctx, o, x.workloads)
			if err != nil {
				return fmt.Errorf("%s: %w", x.name, err)
			}
			s.Series, s.Minute = x.name, time.Since(began).Minutes()
			if r.Samples = append(r.Samples, s); (len(r.Samples)-1)/len(all)%10 == 0 {
				fmt.Fprintf(os.Stderr, "minute %.1f, %s: %.0f/s, p99 %.1f ms, CPU %.0f µs, disk %.0f MiB, live %.0f MiB, memory %.0f MiB\n",
					s.Minute, s.Series, s.PerSecond, s.P99, s.CPU, s.Disk, s.Live, s.Memory)
			}
		}
	}
	return nil
}

// mean returns the mean of the samples of a series between two minutes, and whether there are any.
// Processor times are weighted by the rate, and so are the total time over the total operations.
func (r *agingReport) mean(series string, from, to float64) (m agingSample, ok bool) {
	var in []agingSample
	for _, s := range r.Samples {
		if s.Series == series && s.Minute > from && s.Minute <= to {
			in = append(in, s)
		}
	}
	n := float64(len(in))
	for _, s := range in {
		m.PerSecond, m.P99 = m.PerSecond+s.PerSecond/n, m.P99+s.P99/n
		m.Disk, m.Live, m.Memory = m.Disk+s.Disk/n, m.Live+s.Live/n, m.Memory+s.Memory/n
	}
	for _, s := range in {
		weight := s.PerSecond / m.PerSecond / n
		m.CPU, m.ClientCPU = m.CPU+weight*s.CPU, m.ClientCPU+weight*s.ClientCPU
	}
	return m, n > 0
}

// summarize compares the last quarter of the run with the time from 10% to 30% of it. Of 20
// minutes, these are the last five, and minutes 2 to 6.
func (r *agingReport) summarize(length time.Duration) {
	minutes, end := length.Minutes(), r.Samples[len(r.Samples)-1]
	late, _ := r.mean(seriesAll, 0.75*minutes, end.Minute)
	if early, ok := r.mean(seriesAll, 0.1*minutes, 0.3*minutes); ok {
		window := fmt.Sprintf(", last %.3g minutes over minutes %.3g to %.3g", 0.25*minutes, 0.1*minutes, 0.3*minutes)
		r.add("processor time for each operation"+window, late.CPU/early.CPU)
		r.add("memory of the node"+window, late.Memory/early.Memory)
	}
	last := fmt.Sprintf(", last %.3g minutes", 0.25*minutes)
	if other, ok := r.mean(seriesKvrocks, 0.75*minutes, end.Minute); ok {
		own, _ := r.mean(seriesNoCache, 0.75*minutes, end.Minute)
		r.add("rate over that of Kvrocks"+last, own.PerSecond/other.PerSecond)
		r.add("operations per s of Kvrocks"+last, other.PerSecond)
	}
	r.add("disk of the state over the live data, at the end", end.Disk/end.Live)
	r.add("disk of the state over the live data"+last, late.Disk/late.Live)
	r.add("operations per s"+last, late.PerSecond)
	r.add("mean p99 of the slices, ms"+last, late.P99)
	r.add("processor time for each operation, µs"+last, late.CPU)
	r.add("processor time of the clients for each operation, µs"+last, late.ClientCPU)
	r.add("memory of the node, MiB"+last, late.Memory)
	r.add("live data, MiB"+last, late.Live)
}

// measureDeletion unlinks every key, and waits until the state has 1% of its size, or for limit.
func (r *agingReport) measureDeletion(ctx context.Context, s *agingServer, limit time.Duration) error {
	full := s.diskMiB()
	if err := withPipeline(s.socket, unlinkAll); err != nil {
		return err
	}
	began := time.Now()
	for s.diskMiB() >= full/100 && time.Since(began) < limit && ctx.Err() == nil {
		time.Sleep(time.Second)
	}
	r.add("disk of the state after all keys are deleted, %", 100*s.diskMiB()/full)
	r.add("wait for that, s", time.Since(began).Seconds())
	return errors.Join(ctx.Err(), s.exitErrors())
}

func unlinkAll(p *pipeline) error {
	for cursor, more := "0", true; more; more = cursor != "0" {
		if err := p.command("SCAN", 3).words(cursor, "COUNT", "1000").flush(); err != nil {
			return err
		}
		cursor = string(p.replyString(0))
		for i := 1; i < len(p.ends); i++ {
			p.command("UNLINK", 1).bytes(p.replyString(i))
		}
	}
	return nil
}

// plotSamples writes a plot for each quantity. Its name is inserted before the extension of path.
func (r *agingReport) plotSamples(path string) error {
	if path == "" || len(r.Samples) == 0 {
		return nil
	}
	lines := func(suffix string, of func(agingSample) float64) (out []curveLine) {
		for color, series := range []string{seriesAll, seriesKvrocks, seriesNoCache} {
			l := curveLine{name: series + suffix, color: color, dashed: suffix != ""}
			for _, s := range r.Samples {
				if s.Series == series {
					l.x, l.y = append(l.x, s.Minute), append(l.y, of(s))
				}
			}
			if l.x != nil {
				out = append(out, l)
			}
		}
		return out
	}
	var errs []error
	write := func(name, title, unit string, lines []curveLine) {
		c := chart{title: title, xName: "minutes", yName: unit, linear: true, lines: lines}
		errs = append(errs, toFile(strings.TrimSuffix(path, ".svg")+"-"+name+".svg", c.draw))
	}
	write("rate", "rate", "operations/s", lines("", func(s agingSample) float64 { return s.PerSecond }))
	write("p99", "p99 of an operation", "ms", lines("", func(s agingSample) float64 { return s.P99 }))
	write("cpu", "processor time of the server for each operation", "µs", lines("", func(s agingSample) float64 { return s.CPU }))
	write("memory", "resident memory", "MiB", lines("", func(s agingSample) float64 { return s.Memory }))
	write("disk", "disk of the state, and live data", "MiB", slices.Concat(
		lines("", func(s agingSample) float64 { return s.Disk }), lines(", live", func(s agingSample) float64 { return s.Live })))
	return errors.Join(errs...)
}
