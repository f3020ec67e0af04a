//go:build e2e

package clients

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"repld/internal/testutil/cluster"
	"repld/internal/testutil/sharded"
)

// jobQueue tracks one library's job queue. Its programs print "added N" when the library acks job
// N, "failed N REASON" when it does not, and "done N" when the job runs.
type jobQueue struct {
	mu        sync.Mutex
	in        io.Writer // takes job numbers to enqueue, one per line
	requested int
	answered  int
	waiting   map[int]bool // acknowledged, not done
	done      map[int]int  // number of runs per job
	failed    map[string]int
	pauses    sharded.PauseMeter // between completed jobs
}

func newJobQueue() *jobQueue {
	return &jobQueue{waiting: map[int]bool{}, done: map[int]int{}, failed: map[string]int{}}
}

// maxPendingJobs limits the number of waiting jobs.
const maxPendingJobs = 30

func (q *jobQueue) record(word string, n int, reason string) {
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
		q.failed[reason[:min(len(reason), 80)]]++
	case "done":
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
		fmt.Fprintln(q.in, q.requested) // a dead program is detected by its missing reply
	}
}

func (q *jobQueue) read(out io.Reader) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		word, rest, _ := strings.Cut(lines.Text(), " ")
		number, reason, _ := strings.Cut(rest, " ")
		if n, err := strconv.Atoi(number); err == nil {
			q.record(word, n, reason)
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
	return fmt.Sprintf("%d jobs done, %d of them again; not added: %v", len(q.done), again, q.failed)
}

// queuePrograms returns the command lines for each installed library. A library's first program
// enqueues the jobs.
func queuePrograms(t *testing.T) map[string][][]string {
	all := map[string][][]string{}
	if argv := npm(t, "bullmq.cjs"); argv != nil {
		all["BullMQ"] = [][]string{argv}
	}
	if argv := golang(t, "asynq"); argv != nil {
		all["asynq"] = [][]string{argv}
	}
	if installed(t, "ruby", "-e", "require 'sidekiq'") {
		all["Sidekiq"] = [][]string{{"ruby", "rb/jobs.rb"}, {"sidekiq", "-r", "./rb/jobs.rb"}}
	}
	if installed(t, interpreter, "-c", "import celery, redis") {
		all["Celery"] = [][]string{{interpreter, "py/jobs.py"}, {interpreter, "py/jobs.py", "worker"}}
	}
	return all
}

// TestJobQueues runs unmodified job queues in four languages, with default settings, on one node's
// socket. Every acked job must run despite a failover and a switchover. These libraries deliver at
// least once, so duplicates are only counted.
//
// Faults: P1 (SIGKILL of the active under asynq, BullMQ, Celery and Sidekiq)
func TestJobQueues(t *testing.T) {
	programs := queuePrograms(t)
	c, home := startForwardingCluster(t)
	queues := jobQueues{}
	for name, argvs := range programs {
		q := newJobQueue()
		queues[name] = q
		for i, argv := range slices.Backward(argvs) {
			in, _ := startProgram(t, c.Dir, fmt.Sprint(name, i), append(slices.Clip(argv), home.Socket), q.read)
			if i == 0 {
				q.begin(in)
			}
		}
	}
	overFailovers(t, c, home, func(after string) { queues.progress(t, after, 2*maxPendingJobs) })
	queues.drain(t)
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
		cluster.MustConverge(t, 3*time.Minute, func() error {
			if err := q.checkDrained(); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			return nil
		})
		t.Logf("%s: %v", name, q)
	}
}
