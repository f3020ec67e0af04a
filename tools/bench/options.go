package main

import (
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"time"
)

// options are the flags of bench throughput.
type options struct {
	bin, dir string
	seconds  float64
	rounds   int
	clients  []int
	rows     []row
	systems  []string
	keys     int
	value    int
	piece    string
	json     string
	plot     string
	rates    []float64
	aged     bool
	keep     bool
	together bool
	other    string
	pair     bool

	redisProgram string // default: redis-server

	large                string
	cacheMiB             int
	writeSeconds         float64
	loadTime, settleTime time.Duration

	waits    bool
	agents   int
	queues   bool
	goClient bool
	slowDisk time.Duration
	cloud    time.Duration
	serial   int

	aging     string
	agingTime time.Duration

	commands   string
	documents  bool
	parts      bool
	catchup    bool
	seeding    bool
	overload   bool
	sweep      string
	jobs       int
	verify     bool
	verifyRate string
	report     bool
	files      []string // arguments of -report
}

func parse(args []string) (options, error) {
	flags := flag.NewFlagSet("bench", flag.ExitOnError)
	flags.Usage = func() {
		fmt.Fprintln(flags.Output(), "usage: bench [throughput] [flags], bench failover|fleet|backup|recovery -help")
		flags.PrintDefaults()
	}
	var o options
	var clients, rows, systems, rates string
	var quick, few bool
	flags.StringVar(&o.bin, "bin", "bin", "directory with repld; other programs in it take precedence over the PATH")
	flags.StringVar(&o.dir, "dir", ".bench", "working directory on the disk to measure; removed before and after the run")
	flags.Float64Var(&o.seconds, "seconds", 5, "duration of each measurement in seconds")
	flags.IntVar(&o.rounds, "rounds", 3, "number of rounds; medians are reported")
	flags.StringVar(&clients, "clients", "1,16,64,256", "comma-separated client counts")
	flags.StringVar(&rows, "rows", "",
		"workloads as REQUEST:CLIENTS[xPIPELINE][:VALUE_BYTES], such as set:64,set:64x16,set:64:1024,get:64; "+
			"default: SET and GET with -clients, 64x16, and 1 KiB values")
	flags.StringVar(&systems, "systems", "repld,redis,repld1,redis1",
		"systems to measure: repld, repld1 (with a standby), repld2 (with two), repldw (with one and a witness), other (repld1"+
			" from -other), redis, redis1 (with a replica), redis8, valkey9, redis8-1 and valkey9-1 (likewise), etcd, "+
			"postgres; agent, tls, socket and standby (a cluster of replctl init, through an agent, over TLS, or on the "+
			"socket of its active or standby), redis8-tls and valkey9-tls (also with -1 or -2 for replicas); SYSTEM@DIR takes repld from DIR, to compare builds")
	flags.BoolVar(&o.pair, "pair", false, pairUsage)
	flags.IntVar(&o.keys, "keys", 1_000_000, "number of distinct keys, all written before the measurement")
	flags.IntVar(&o.value, "value", 100, "value size in bytes; half of each value is compressible")
	flags.BoolVar(&quick, "quick", false, "run a single round of 1 s with 100,000 keys")
	flags.BoolVar(&few, "few", false, "skip the workloads with pipelining and larger values")
	flags.StringVar(&o.piece, "piece", "", "section name for this run in the JSON output and the report")
	flags.StringVar(&o.json, "json", "", "also write the results to this `file`, - for standard output")
	flags.StringVar(&rates, "rate", "",
		"run an open-loop load at these requests per second, such as 5000,20000; the last of -clients sets the "+
			"number of connections")
	flags.BoolVar(&o.aged, "aged", false,
		"with -rate, give a cluster of replctl init a week-old archive, and have it prepare and begin a log segment "+
			"at each rate")
	flags.StringVar(&o.plot, "plot", "",
		"with -rate, also plot latency against throughput to this SVG `file`; with -aging, the start of the names"+
			" of the plots")
	flags.BoolVar(&o.parts, "parts", false, "measure only components of repld: log append and replay")
	flags.BoolVar(&o.catchup, "catchup", false,
		"measure how fast a standby catches up from the log, with idle and with busy clients, compared with the "+
			"disk and apply rates")
	flags.BoolVar(&o.seeding, "seeding", false,
		"measure how fast an empty standby is initialized from a snapshot, compared with the disk's write rate")
	flags.BoolVar(&o.overload, "overload", false,
		"load the first of -systems at half, twice and again half its capacity, for -seconds each; the last of "+
			"-clients sets the number of connections")
	flags.StringVar(&o.sweep, "sweep", "",
		"vary one parameter: clients (1 to 1,024), value (16 B to 1 MiB), keys (10,000 to -keys) or standbys (0 "+
			"to 4)")
	flags.IntVar(&o.jobs, "jobs", 0, "measure asynq and BullMQ instead of single requests, with this many jobs per round")
	flags.BoolVar(&o.documents, "documents", false, "measure the processor time of JSON commands")
	flags.StringVar(&o.commands, "commands", "",
		"measure the processor time of the commands whose family or name matches this `pattern`; "+
			"-systems may name repld, other, valkey9 and kvrocks")
	flags.BoolVar(&o.keep, "keep", false, "keep the working directory after the run")
	flags.BoolVar(&o.together, "together", false,
		"keep all systems running and alternate the load between them; with short -seconds and many -rounds, this"+
			" resolves small differences on a noisy machine")
	flags.StringVar(&o.other, "other", "", "directory with another build of repld, for the system \"other\"")
	flags.BoolVar(&o.verify, "verify", false,
		"measure only how much replctl verify slows the clients of an active with one synchronous standby")
	flags.StringVar(&o.verifyRate, "verify-rate", "0",
		"with -verify, the bytes per second that each node reads; 0 adapts to client load, as replctl verify "+
			"does")
	flags.BoolVar(&o.report, "report", false, "print the JSON result files given as arguments as Markdown")
	flags.StringVar(&o.large, "large", "",
		"measure more data than the cache holds: compare or sustained (-systems repld,kvrocks), load "+
			"(three data nodes) or operate (failover, seeding, backup, verify)")
	flags.BoolVar(&o.queues, "queues", false,
		"measure the processor time of jobs, sessions and locks, with -jobs (10000) of each per round")
	flags.BoolVar(&o.goClient, "go-client", false, "measure the processor time of package client, compared with go-redis")
	flags.BoolVar(&o.waits, "waits", false,
		"measure how long GET and SET wait beside commands on -keys elements; -systems as for -commands")
	flags.IntVar(&o.agents, "agents", 0,
		"measure the processor time of -rows through an agent, and what this `number` of idle agents costs the active")
	flags.DurationVar(&o.slowDisk, "slow-disk", 0,
		"measure cold reads of -keys collections on a disk with this `delay`; needs root; -systems as for -large compare")
	flags.DurationVar(&o.cloud, "cloud", 0,
		"measure the latency of pooled and shared connections to a pair whose syncs have this `delay`; needs root")
	flags.IntVar(&o.serial, "serial", 0,
		"measure the processor time of a group's serial stages, with up to this `number` of event loops")
	flags.IntVar(&o.cacheMiB, "cache", 40,
		"with -large, -aging, -commands, -waits, -serial or -slow-disk, the cache of each server in MiB")
	flags.Float64Var(&o.writeSeconds, "write-seconds", 30,
		"with -large, the duration of the SET workload, which should include compactions")
	flags.DurationVar(&o.loadTime, "load-time", 40*time.Minute, "with -large, stop loading keys after this time")
	flags.DurationVar(&o.settleTime, "settle-time", 2*time.Minute,
		"with -aging, the longest wait for the background work after a trim")
	flags.StringVar(&o.aging, "aging", "",
		"measure workloads that delete as much as they write: churn (-systems repld,kvrocks), trim (of 1 M "+
			"elements), scripts (on -keys and a tenth of them) or all")
	flags.DurationVar(&o.agingTime, "aging-time", 20*time.Minute,
		"with -aging, the duration of the load; the compared periods and the final wait are shares of it")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if o.files = flags.Args(); o.report != (len(o.files) > 0) {
		return o, fmt.Errorf("files are arguments of -report, and it needs some: %q", o.files)
	}
	if quick {
		o.seconds, o.rounds, o.keys = 1, 1, 100_000
	}
	if o.rounds < 1 || o.seconds <= 0 || o.keys < 1 || o.keys > 1e12 || o.value < 16 {
		return o, fmt.Errorf("see -help: rounds, seconds, keys and value (at least 16) have to be positive")
	}
	var err error
	for _, s := range strings.Split(clients, ",") {
		n, err := positive(s)
		if err != nil {
			return o, fmt.Errorf("-clients: %w", err)
		}
		o.clients = append(o.clients, n)
	}
	for s := range strings.SplitSeq(rates, ",") {
		if rates == "" {
			break
		}
		n, err := positive(s)
		if err != nil {
			return o, fmt.Errorf("-rate: %w", err)
		}
		o.rates = append(o.rates, float64(n))
	}
	o.systems = strings.Split(systems, ",")
	o.rows = defaultRows(o.clients, o.value, !few)
	if rows != "" {
		if o.rows, err = parseRows(rows, o.value); err != nil {
			return o, err
		}
	}
	if o.dir, err = filepath.Abs(o.dir); err != nil {
		return o, err
	}
	if o.other != "" {
		if o.other, err = filepath.Abs(o.other); err != nil {
			return o, err
		}
	}
	o.bin, err = filepath.Abs(o.bin)
	return o, err
}
