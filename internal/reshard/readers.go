package reshard

import (
	"sync"
	"time"

	"repld/internal/base/ratelimit"
	"repld/wal"
)

// readerTimeout is how long a source keeps its log and a snapshot for a target that is silent.
const readerTimeout = time.Minute

// readers is what the active of a source knows about its targets. None of it is needed for safety.
type readers struct {
	mu      sync.Mutex
	limiter *ratelimit.Limiter // shared by all targets
	logs    map[string]logUse
	jobs    map[string]*digestJob
}

// logUse is the position of a target's last pull.
type logUse struct {
	after wal.LSN
	at    time.Time
}

// charge counts bytes against the rate, and returns how long the next page must wait.
func (r *readers) charge(rate, bytes int64) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.limiter == nil || r.limiter.Rate() != rate {
		r.limiter = ratelimit.New(rate, rate)
	}
	return r.limiter.Take(int(bytes))
}

// keepLog notes that a target reads the log after an LSN, unless that is 0.
func (r *readers) keepLog(target string, after wal.LSN) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.logs == nil {
		r.logs = map[string]logUse{}
	}
	if after > 0 {
		r.logs[target] = logUse{after, time.Now()}
	}
}

func (r *readers) oldest() (lsn wal.LSN, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, use := range r.logs {
		if time.Since(use.at) < readerTimeout && (!ok || use.after < lsn) {
			lsn, ok = use.after, true
		}
	}
	return lsn, ok
}

func (r *readers) job(target string) *digestJob {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.jobs[target]
}

// setJob stops the target's previous job.
func (r *readers) setJob(target string, job *digestJob) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.jobs == nil {
		r.jobs = map[string]*digestJob{}
	}
	if old := r.jobs[target]; old != nil {
		old.stop()
	}
	r.jobs[target] = job
}
