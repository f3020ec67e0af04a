//go:build e2e

package clients

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// jobQueue tracks one library's job queue. Its producer reads "N SIZE", and adds job N with a
// payload of that size. A job with a payload fails at its first attempt. The programs print
// "added N" when the library acks the job, "failed N REASON" when it does not, and "done N SIZE"
// when the job succeeds.
type jobQueue struct {
	mu        sync.Mutex
	in        io.Writer // takes the jobs to enqueue, one per line
	requested int
	answered  int
	waiting   map[int]bool // acknowledged, not done
	done      map[int]int  // number of runs per job
	failed    map[string]int
	pauses    cluster.PauseMeter // between completed jobs

	withPayloads bool
	sizes        map[int]int // of the payload, by job
	retried      map[int]int // number of completed jobs with a payload, by its size
}

func newJobQueue() *jobQueue {
	return &jobQueue{
		waiting: map[int]bool{}, done: map[int]int{}, failed: map[string]int{},
		sizes: map[int]int{}, retried: map[int]int{},
	}
}

// maxPendingJobs limits the number of waiting jobs.
const maxPendingJobs = 30

// payloadSizes is the cycle of sizes in a queue with payloads. Its length is prime, so that each
// size meets every kind of job of BullMQ.
var payloadSizes = [17]int{0: 100, 3: 5_000, 6: 70_000, 9: 500_000, 12: 2_000_000}

func (q *jobQueue) record(word string, n int, detail string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch word {
	case "added":
		q.answered++
		if q.done[n] == 0 {
			q.waiting[n] = true
		}
	case "failed":
		q.answered++
		q.failed[detail[:min(len(detail), 80)]]++
	case "done":
		if size := q.sizes[n]; size > 0 {
			if detail != strconv.Itoa(size) {
				return // a damaged job counts as lost
			}
			q.retried[size]++
		}
		q.done[n]++
		q.pauses.Success()
		delete(q.waiting, n)
	}
	q.requestJob()
}

// requestJob enqueues the next job, unless the previous request is unanswered or too many jobs are
// waiting.
func (q *jobQueue) requestJob() {
	if q.in != nil && q.requested == q.answered && len(q.waiting) < maxPendingJobs {
		q.requested++
		if q.withPayloads {
			q.sizes[q.requested] = q.nextPayloadSize()
		}
		// A dead program is detected by its missing reply.
		fmt.Fprintln(q.in, q.requested, q.sizes[q.requested])
	}
}

// nextPayloadSize allows one waiting job of each size. Otherwise the large jobs of the fastest
// library would take all of a small machine's time.
func (q *jobQueue) nextPayloadSize() int {
	size := payloadSizes[q.requested%len(payloadSizes)]
	for n := range q.waiting {
		if q.sizes[n] == size {
			return 0
		}
	}
	return size
}

func (q *jobQueue) read(out io.Reader) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		word, rest, _ := strings.Cut(lines.Text(), " ")
		number, detail, _ := strings.Cut(rest, " ")
		if n, err := strconv.Atoi(number); err == nil {
			q.record(word, n, detail)
		}
	}
}

func (q *jobQueue) count() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.done)
}

// begin starts enqueuing jobs through the program whose stdin is in, until stop is called.
func (q *jobQueue) begin(in io.Writer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.in = in
	q.requestJob()
}

func (q *jobQueue) stop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.in = nil
}

// checkDrained returns an error while acked jobs are pending or the last request is unanswered.
func (q *jobQueue) checkDrained() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 && q.requested == q.answered {
		return nil
	}
	return fmt.Errorf("%d of %d jobs were added and are not done: %v", len(q.waiting), q.answered, slices.Sorted(maps.Keys(q.waiting)))
}

func (q *jobQueue) String() string {
	q.mu.Lock()
	defer q.mu.Unlock()
	again := 0
	for _, n := range q.done {
		again += n - 1
	}
	return fmt.Sprintf("%d jobs done, %d of them again; retried, by size: %v; not added: %v",
		len(q.done), again, q.retried, q.failed)
}

// checkExact returns an error if a job has run twice, or a producer has reported an error.
func (q *jobQueue) checkExact() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for n, runs := range q.done {
		if runs > 1 {
			return fmt.Errorf("job %d has run %d times", n, runs)
		}
	}
	if len(q.failed) > 0 {
		return fmt.Errorf("jobs were not added: %v", q.failed)
	}
	return nil
}

// queueLibrary holds the command lines of a library's two programs. Each takes an address as its
// last argument: the path of a socket, or HOST:PORT for TLS.
type queueLibrary struct{ producer, worker []string }

// queueLibraries returns the installed libraries.
func queueLibraries(t *testing.T) map[string]queueLibrary {
	all := map[string]queueLibrary{}
	if producer := npm(t, "bullmq.cjs", "add"); producer != nil {
		all["BullMQ"] = queueLibrary{producer, npm(t, "bullmq.cjs", "work")}
	}
	if producer := golang(t, "asynq-add"); producer != nil {
		all["asynq"] = queueLibrary{producer, golang(t, "asynq-work")}
	}
	if installed(t, "ruby", "-e", "require 'sidekiq'") {
		all["Sidekiq"] = queueLibrary{[]string{"ruby", "rb/jobs.rb"}, []string{"sidekiq", "-r", "./rb/jobs.rb"}}
	}
	if installed(t, interpreter, "-c", "import celery, redis") {
		all["Celery"] = queueLibrary{[]string{interpreter, "py/jobs.py"}, []string{interpreter, "py/jobs.py", "worker"}}
	}
	if installed(t, "php", "-r", "require 'Illuminate/Queue/autoload.php'; new Redis;") {
		const program = "php/jobs.php"
		all["Laravel"] = queueLibrary{[]string{"php", program, "add"}, []string{"php", program, "work"}}
	}
	return all
}

// queueApplications are the running programs of all libraries.
type queueApplications struct {
	jobQueues
	t         *testing.T
	dir       string // for the programs' standard error
	libraries map[string]queueLibrary
	inputs    map[string]io.Writer // of the producers
	starts    int                  // of workers
}

// startProducers starts each library's producer, and adds jobs.
func startProducers(t *testing.T, libraries map[string]queueLibrary, dir, addr string) *queueApplications {
	a := &queueApplications{jobQueues: jobQueues{}, t: t, dir: dir, libraries: libraries, inputs: map[string]io.Writer{}}
	for name, library := range libraries {
		q := newJobQueue()
		a.jobQueues[name] = q
		a.inputs[name], _ = startProgram(t, dir, name, append(slices.Clip(library.producer), addr), q.read)
	}
	a.addJobs()
	return a
}

// addJobs makes the producers add jobs until the next drain.
func (a *queueApplications) addJobs() {
	for name, q := range a.jobQueues {
		q.begin(a.inputs[name])
	}
}

// addPayloads gives payloads to some of the jobs from now on. At the end of the test, each library
// must have retried and completed every size.
func (a *queueApplications) addPayloads() {
	for name, q := range a.jobQueues {
		q.mu.Lock()
		q.withPayloads = true
		q.mu.Unlock()
		a.t.Cleanup(func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			for _, size := range payloadSizes {
				if size > 0 && q.retried[size] == 0 {
					a.t.Errorf("%s has completed no job of %d bytes", name, size)
				}
			}
		})
	}
}

// startWorkers starts each library's worker. stop shuts them down gracefully, and waits.
func (a *queueApplications) startWorkers(addr string) (stop func()) {
	a.starts++
	var stops []func()
	for name, library := range a.libraries {
		argv := append(slices.Clip(library.worker), addr)
		_, stop := startProgram(a.t, a.dir, fmt.Sprint(name, "-worker", a.starts), argv, a.jobQueues[name].read)
		stops = append(stops, stop)
	}
	return func() {
		var stopping sync.WaitGroup
		for _, stop := range stops {
			stopping.Go(stop)
		}
		stopping.Wait()
	}
}

func (a *queueApplications) goOn(after string) { a.progress(a.t, after, 2*maxPendingJobs) }

// TestJobQueues runs unmodified job queues in five languages on one node's socket. Every acked job
// must run despite a failover and a switchover, also if it is large and fails at first (R33). These
// libraries deliver at least once, so duplicates are only counted.
//
// Faults: P1 (SIGKILL of the active under asynq, BullMQ, Celery, Laravel and Sidekiq)
func TestJobQueues(t *testing.T) {
	testenv.Long(t)
	libraries := queueLibraries(t)
	c, home := startForwardingCluster(t)
	apps := startProducers(t, libraries, c.Dir, home.Socket)
	apps.addPayloads()
	apps.startWorkers(home.Socket)
	overFailovers(t, c, home, apps.goOn)
	apps.drain(t)
}

// TestJobQueuesWithLastRelease is like TestJobQueues while either the applications' node or the two
// others run the last release. Those two are then upgraded, and the upgrade is finalized.
func TestJobQueuesWithLastRelease(t *testing.T) {
	testenv.Long(t)
	old := cluster.Released(t, cluster.LastRelease)
	current := cluster.Binary(t, "repld")
	t.Run("old standby", func(t *testing.T) { testMixedJobQueues(t, old, current) })
	t.Run("old active", func(t *testing.T) { testMixedJobQueues(t, current, old) })
}

func testMixedJobQueues(t *testing.T, atHome, elsewhere string) {
	libraries := queueLibraries(t)
	nodes := cluster.Hot("a", "b", "c")
	nodes[0].Repld, nodes[1].Repld, nodes[2].Repld = atHome, elsewhere, elsewhere
	c := cluster.Processes(t, cluster.Spec{
		Nodes: nodes, K: 1, Automatic: true, Forward: true, Failover: "  backoff: 0s\n",
	})
	home := c.Node("a")
	c.WaitActive(0, limit)
	apps := startProducers(t, libraries, c.Dir, home.Socket)
	apps.addPayloads()
	apps.startWorkers(home.Socket)
	overFailovers(t, c, home, apps.goOn)
	if atHome == cluster.Binary(t, "repld") {
		for _, n := range c.Others(home.Name) {
			active := makeStandby(t, c, n)
			n.Stop()
			n.Upgrade(atHome)
			n.Start()
			n.WaitCaughtUp(active, limit)
		}
		c.WaitMeshed()
		_, err := makeStandby(t, c, home).Node.Replctl(t.Context(), "upgrade", "finalize")
		cluster.Must(t, err)
		overFailovers(t, c, home, apps.goOn)
	}
	apps.drain(t)
}

// TestJobQueuesOnInitCluster is like TestJobQueues on a cluster as replctl init writes it, as its
// user app. The workers shut down while they wait for a job, and those that follow connect in
// another way. Jobs that are added in between must not be lost (R25). REPLD_QUEUES_TIME repeats
// this for a duration, and adds payloads and kills of the active. The short run has neither,
// because retries take seconds, and asynq can take two minutes to recover a job from a kill.
func TestJobQueuesOnInitCluster(t *testing.T) {
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("REPLD_QUEUES_TIME"), "0s"))
	cluster.Must(t, err)
	libraries := queueLibraries(t)
	c := cluster.Initialized(t, harness.Spec{Init: harness.Init{
		ForwardListener: true, Settings: cluster.WithSuspect(cluster.LenientSuspect),
	}})
	app, home := c.User("app"), c.Node("a")
	setCredentials(t, app)
	apps := startProducers(t, libraries, c.Dir, home.Socket)
	if duration > 0 {
		apps.addPayloads()
	}
	runWorkers := func(e harness.Endpoint, during func()) {
		stop := apps.startWorkers(e.Addr)
		during()
		apps.drain(t)
		stop()
		awaitDeliveryOfCloses(t, e)
		apps.addJobs()
	}
	// A direct connection to the active can lose a job with its reply, so it gets no faults.
	withFaults := func() {
		if duration > 0 {
			overFailovers(t, c, home, apps.goOn)
			return
		}
		apps.goOn("a change of workers")
		switchover(t, makeStandby(t, c, home), home)
		apps.goOn("a switchover")
	}
	withoutFaults := func() { apps.goOn("a change of workers") }
	for began := time.Now(); ; {
		runWorkers(makeStandby(t, c, home).OverTLS(app), withoutFaults)
		runWorkers(home.OverForwardListener(app), withFaults)
		makeStandby(t, c, home)
		runWorkers(home.OverSocket(app), withoutFaults)
		if time.Since(began) >= duration {
			return
		}
	}
}

// makeStandby switches over if n is the active, and returns the active.
func makeStandby(t *testing.T, c *cluster.Cluster, n *cluster.Node) *cluster.Node {
	t.Helper()
	if active, _ := c.WaitActive(0, limit); active == n {
		n.MustSwitchover("")
	}
	active, _ := c.WaitActive(0, limit, n.Name)
	return active
}

// awaitDeliveryOfCloses completes writes on the path that the closes of exited workers have taken.
// A job may be popped for a worker whose close is still in transit.
func awaitDeliveryOfCloses(t *testing.T, e harness.Endpoint) {
	t.Helper()
	client := redis.NewClient(e.Options())
	defer client.Close()
	for range 20 {
		cluster.Until(t, limit, func() error { return client.Incr(t.Context(), "closes").Err() })
	}
}

// jobQueues maps library names to their queues.
type jobQueues map[string]*jobQueue

// progress waits until every queue has completed more jobs.
func (queues jobQueues) progress(t *testing.T, after string, more int) {
	t.Helper()
	from := map[string]int{}
	for name, q := range queues {
		from[name] = q.count()
	}
	cluster.Until(t, 2*time.Minute, func() error {
		for name, q := range queues {
			if done := q.count() - from[name]; done < more {
				return fmt.Errorf("%s does not go on after %s: %d jobs; %v, %v", name, after, done, q.checkDrained(), q)
			}
		}
		return nil
	})
}

// drain stops adding jobs, and waits until every acknowledged job has run.
func (queues jobQueues) drain(t *testing.T) {
	t.Helper()
	for _, q := range queues {
		q.stop()
	}
	for name, q := range queues {
		// Asynq retries an abandoned job after two minutes.
		cluster.Until(t, 3*time.Minute, func() error {
			if err := q.checkDrained(); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			return nil
		})
		t.Logf("%s: %v", name, q)
	}
}
