package history

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Queue describes a kind of job queue with command templates (see Shape).
//
// The first two kinds in Queues are reliable. A taken job stays pending until a script atomically
// removes it and marks it done, so each acked job runs once even if replies are lost. The other
// kinds pop destructively, so a lost reply loses the job, as with Redis.
type Queue struct {
	Name, Put   string
	take        string // blocks for a job; IT is the pending list or consumer, FOR the timeout
	listPending string // lists the jobs that are taken but not done
	finish      string // script; KEYS: pending jobs, done list; ARGV: job, ID
}

// Queues lists all kinds of queues.
var Queues = []Queue{
	{
		Name: "list", Put: "RPUSH KEY IT", take: "BLMOVE KEY IT LEFT RIGHT FOR", listPending: "LRANGE IT 0 -1",
		finish: "if redis.call('LREM', KEYS[1], 1, ARGV[1]) == 1 then redis.call('RPUSH', KEYS[2], ARGV[1]) end return 1",
	},
	{
		Name: "stream", Put: "XADD KEY * IT 1", take: "XREADGROUP GROUP workers IT COUNT 4 BLOCK FOR STREAMS KEY >", listPending: "XREADGROUP GROUP workers IT STREAMS KEY 0",
		finish: "if redis.call('XACK', KEYS[1], 'workers', ARGV[2]) == 1 then redis.call('XDEL', KEYS[1], ARGV[2]) redis.call('RPUSH', KEYS[2], ARGV[1]) end return 1",
	},
	{Name: "list", Put: "RPUSH KEY IT", take: "BLPOP KEY FOR"},
	{Name: "zset", Put: "ZADD KEY 1 IT", take: "BZPOPMIN KEY FOR"},
}

// Key suffixes for finished and pending jobs.
const (
	doneSuffix  = ":done"
	takenSuffix = ":taken"
)

// Key returns the queue's key. A destructive queue is named like a collection, because it is read
// back at the end.
func (q Queue) Key(tag string) string {
	if q.listPending == "" {
		return "e:" + q.Name + ":" + tag + ":jobs"
	}
	return "q:" + q.Name + ":" + tag
}

// Into returns the collection in which the final check looks for the jobs.
func (q Queue) Into(tag string) string {
	if q.listPending == "" {
		return q.Key(tag)
	}
	return "e:list:" + tag + ":" + q.Name + doneSuffix
}

// IsDoneList reports whether a collection holds finished jobs, which need not be in enqueue order.
func IsDoneList(in string) bool { return strings.HasSuffix(in, doneSuffix) }

// ShapeOfKey returns a collection's shape, which is named by the second part of its key.
func ShapeOfKey(in string) Shape { return ShapeOf(strings.Split(in, ":")[1]) }

// Do executes a command and returns all strings in its reply, in order.
type Do func(args ...string) (texts []string, out Outcome)

// Worker processes the jobs of a queue. It is not safe for concurrent use.
type Worker struct {
	Queue
	Tag      string
	Wait     time.Duration // how long to block for a job
	Elements *Elements     // records popped jobs

	nonePending bool // all jobs that it took are known to be done
}

// Work processes pending jobs or blocks for new ones, and returns their number.
func (w *Worker) Work(do Do) (n int, out Outcome) {
	if w.listPending == "" {
		return w.pop(do)
	}
	words := w.take
	if !w.nonePending {
		if w.Name == "stream" {
			// Usually exists already; a real failure shows in the next command.
			do("XGROUP", "CREATE", w.Key(w.Tag), "workers", "0", "MKSTREAM")
		}
		words = w.listPending
	}
	texts, out := do(w.command(words)...)
	jobs := w.jobs(texts)
	for i := 0; i < len(jobs) && out == OK; i++ {
		_, out = do("EVAL", w.finish, "2", w.pendingKey(), w.Into(w.Tag), jobs[i].name, jobs[i].id)
	}
	w.nonePending = out == OK
	return len(jobs), out
}

// Drain processes all remaining jobs. Producers must have stopped.
func (w *Worker) Drain(do Do) error {
	if w.listPending == "" {
		return nil // unpopped jobs stay in the queue
	}
	w.nonePending = false
	for {
		last := w.nonePending
		switch n, out := w.Work(do); {
		case out != OK:
			return errors.New("a worker command failed with outcome " + out.String())
		case last && n == 0:
			return nil
		}
	}
}

func (w *Worker) command(words string) []string {
	args := Command(words, w.Key(w.Tag), w.consumerName())
	for i, a := range args {
		switch {
		case a == "FOR" && w.Name == "stream":
			args[i] = strconv.FormatInt(w.Wait.Milliseconds(), 10)
		case a == "FOR":
			args[i] = fmt.Sprint(w.Wait.Seconds())
		}
	}
	return args
}

// consumerName returns the worker's name, which is also the key of its pending list.
func (w *Worker) consumerName() string { return w.Key(w.Tag) + takenSuffix }

// pendingKey is the key that holds what the worker has taken.
func (w *Worker) pendingKey() string {
	if w.Name == "stream" {
		return w.Key(w.Tag)
	}
	return w.consumerName()
}

// job is a job that a worker has taken. Only stream jobs have an ID.
type job struct{ name, id string }

func (w *Worker) jobs(texts []string) (list []job) {
	if w.Name != "stream" {
		for _, name := range texts {
			list = append(list, job{name: name})
		}
		return list
	}
	for i := 1; i+2 < len(texts); i += 3 { // the stream's name, then id, job, 1
		list = append(list, job{texts[i+1], texts[i]})
	}
	return list
}

// pop removes a job destructively.
func (w *Worker) pop(do Do) (n int, out Outcome) {
	texts, out := do(w.command(w.take)...)
	name := ""
	if len(texts) > 1 { // the key, the job
		name, n = texts[1], 1
	}
	w.Elements.Take(w.Key(w.Tag), name, out)
	return n, out
}
