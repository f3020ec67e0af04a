package history

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Queue is how jobs wait for workers, as words of commands: see Shape. Workers of the first two kinds lose none, whatever becomes of an answer: what one has taken is kept for it, apart, until one
// script removes it there and notes that it is done. So each job whose enqueueing was acked is done, once. From the others jobs are popped for good: an answer that is lost has one with it, as with Redis.
type Queue struct {
	Name, Put string
	take      string // waits for a job; IT is where it is kept, FOR how long to wait
	kept      string // shows what was taken and is not done
	finish    string // a script. KEYS: where it is kept, and where what is done stands; ARGV: the job, and its id
}

// Queues are all kinds.
var Queues = []Queue{
	{
		Name: "list", Put: "RPUSH KEY IT", take: "BLMOVE KEY IT LEFT RIGHT FOR", kept: "LRANGE IT 0 -1",
		finish: "if redis.call('LREM', KEYS[1], 1, ARGV[1]) == 1 then redis.call('RPUSH', KEYS[2], ARGV[1]) end return 1",
	},
	{
		Name: "stream", Put: "XADD KEY * IT 1", take: "XREADGROUP GROUP workers IT COUNT 4 BLOCK FOR STREAMS KEY >", kept: "XREADGROUP GROUP workers IT STREAMS KEY 0",
		finish: "if redis.call('XACK', KEYS[1], 'workers', ARGV[2]) == 1 then redis.call('XDEL', KEYS[1], ARGV[2]) redis.call('RPUSH', KEYS[2], ARGV[1]) end return 1",
	},
	{Name: "list", Put: "RPUSH KEY IT", take: "BLPOP KEY FOR"},
	{Name: "zset", Put: "ZADD KEY 1 IT", take: "BZPOPMIN KEY FOR"},
}

// Ends of the names of collections that have what is done, and what a worker has taken.
const (
	done  = ":done"
	taken = ":taken"
)

// Key is where the jobs wait. Those that are popped are elements of a collection that is read in the end.
func (q Queue) Key(tag string) string {
	if q.kept == "" {
		return "e:" + q.Name + ":" + tag + ":jobs"
	}
	return "q:" + q.Name + ":" + tag
}

// Into is the collection in which the jobs are in the end.
func (q Queue) Into(tag string) string {
	if q.kept == "" {
		return q.Key(tag)
	}
	return "e:list:" + tag + ":" + q.Name + done
}

// Done reports whether a collection is where done jobs are. They are not in the order in which they were wanted.
func Done(in string) bool { return strings.HasSuffix(in, done) }

// ShapeIn is the shape of a collection of elements: the second part of its key.
func ShapeIn(in string) Shape { return ShapeOf(strings.Split(in, ":")[1]) }

// Do executes a command. texts are all strings of its reply, one after the other.
type Do func(args ...string) (texts []string, out Outcome)

// Worker does the jobs of a queue. One goroutine at a time uses it.
type Worker struct {
	Queue
	Tag      string
	Wait     time.Duration // for a job
	Elements *Elements     // is told what is popped

	sure bool // nothing that it has taken is left undone
}

// Work does what there is to do, or waits for it, and reports how many jobs that was.
func (w *Worker) Work(do Do) (n int, out Outcome) {
	if w.kept == "" {
		return w.pop(do)
	}
	words := w.take
	if !w.sure {
		if w.Name == "stream" {
			do("XGROUP", "CREATE", w.Key(w.Tag), "workers", "0", "MKSTREAM") // mostly it is there; if not, the next command says so
		}
		words = w.kept
	}
	texts, out := do(w.command(words)...)
	jobs := w.jobs(texts)
	for i := 0; i < len(jobs) && out == OK; i++ {
		_, out = do("EVAL", w.finish, "2", w.holds(), w.Into(w.Tag), jobs[i].name, jobs[i].id)
	}
	w.sure = out == OK
	return len(jobs), out
}

// Rest does all that is left, once nobody adds to it.
func (w *Worker) Rest(do Do) error {
	if w.kept == "" {
		return nil // what is not popped stays
	}
	w.sure = false
	for {
		last := w.sure
		switch n, out := w.Work(do); {
		case out != OK:
			return errors.New("a worker command failed with outcome " + out.String())
		case last && n == 0:
			return nil
		}
	}
}

func (w *Worker) command(words string) []string {
	args := Command(words, w.Key(w.Tag), w.own())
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

// own is the worker's name, and that of its list.
func (w *Worker) own() string { return w.Key(w.Tag) + taken }

// holds is the key that holds what the worker has taken.
func (w *Worker) holds() string {
	if w.Name == "stream" {
		return w.Key(w.Tag)
	}
	return w.own()
}

// job is one that a worker has; those of a stream have an id.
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

// pop takes a job for good.
func (w *Worker) pop(do Do) (n int, out Outcome) {
	texts, out := do(w.command(w.take)...)
	name := ""
	if len(texts) > 1 { // the key, the job
		name, n = texts[1], 1
	}
	w.Elements.Take(w.Key(w.Tag), name, out)
	return n, out
}
