package background

import (
	"fmt"
	"time"
)

// AlarmPrefix, followed by the name of a job, is the name of its alarm.
const AlarmPrefix = "background-"

// alarmAfterFailing is how long all steps of a job must fail before its alarm is raised. Steps also
// fail during a switchover or while a standby restarts.
const alarmAfterFailing = time.Minute

// Backlogs returns for each job how long its oldest pending work has waited on this active.
func (s *Scheduler) Backlogs() map[string]time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]time.Duration{}
	for _, j := range s.jobs {
		all[j.Name] = age(j.behindSince)
	}
	return all
}

// Working reports whether a job has been behind for seconds, and has no alarm.
func (s *Scheduler) Working(job string) bool {
	return s.Backlogs()[job] > 2*time.Second && s.o.Alarms.Get(AlarmPrefix+job) == ""
}

func age(since time.Time) time.Duration {
	if since.IsZero() {
		return 0
	}
	return time.Since(since)
}

// report updates the backlog and the alarm of j after a step.
func (s *Scheduler) report(j *job, began time.Time, p Progress, err error) {
	since := j.behindSince
	switch oldest := time.Now().Add(-p.Waiting); {
	case err == nil && !p.More && !p.Behind:
		since = time.Time{}
	case since.IsZero(): // not oldest: a key may have expired long before this node became active
		since = began
	case err == nil && p.Waiting > 0 && oldest.After(since):
		since = oldest
	}
	s.mu.Lock()
	j.behindSince = since
	s.mu.Unlock()

	if err == nil {
		j.failingSince = time.Time{}
	} else if j.failingSince.IsZero() {
		j.failingSince = began
		s.o.Logger.Debug("background job failed and will be retried", "job", j.Name, "error", err)
	}

	raise := func(format string, args ...any) {
		s.o.Alarms.Raise(AlarmPrefix+j.Name, "background job "+j.Name+" "+fmt.Sprintf(format, args...))
	}
	switch {
	case age(j.failingSince) >= alarmAfterFailing:
		raise("has been failing for %v: %v", age(j.failingSince).Round(time.Second), err)
	case p.Skipped != nil:
		raise("has skipped data that it cannot process: %v; run replctl verify --repair-keys", p.Skipped)
	case age(since) >= j.AlarmAfter:
		raise("is %v behind: the disk or the processor is too slow for this load; reduce the writes or use a faster machine", age(since).Round(time.Second))
	case err == nil:
		s.o.Alarms.Clear(AlarmPrefix + j.Name)
	}
}
