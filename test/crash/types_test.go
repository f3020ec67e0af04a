//go:build integration

package crash

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/test/support/respclient"
	"repld/test/torture/history"
	"repld/wal"
)

// period is the number of versions after which a growing collection is deleted and starts again:
// version v has v % period elements. It starts packed and ends as rows, which are swept some time
// after the deletion.
const period = 10

// shapeOf returns a key's type. The first keys are strings, followed by two of each collection
// type.
func shapeOf(key string) (s history.Shape, ok bool) {
	i, err := strconv.Atoi(strings.TrimPrefix(key, "key-"))
	if i -= keys - 2*len(history.Shapes); err != nil || i < 0 {
		return s, false
	}
	return history.Shapes[i/2], true
}

// command returns a command that sets key to version v, regardless of its current value.
func command(key string, v int) []string {
	s, ok := shapeOf(key)
	if !ok {
		return []string{"SET", key, valueOf(key, v)}
	}
	return append([]string{"EVAL", s.Grow(), "1", key, strconv.Itoa(v % period)}, elements(key, v%period)...)
}

// elements returns the first n elements of a collection.
func elements(key string, n int) []string {
	list := make([]string, n)
	for i := range list {
		list[i] = valueOf(key, i)[:160]
	}
	return list
}

// versionOf returns the newest version of key, up to high, that has this value, or false if none
// does. A collection's value is its concatenated elements.
func versionOf(key, value string, high int) (v int, ok bool) {
	if _, is := shapeOf(key); !is {
		if value == "" {
			return 0, true
		}
		_, err := fmt.Sscanf(value, key+"/%d/", &v)
		return v, err == nil && value == valueOf(key, v)
	}
	found := strings.Fields(value)
	slices.Sort(found)
	want := elements(key, len(found))
	slices.Sort(want)
	return high - (high-len(found))%period, len(found) < period && slices.Equal(found, want)
}

// A blocked worker moves jobs from one list to the other. Each acked job must appear exactly once
// in the two lists.
const (
	jobs      = "jobs"
	takenJobs = "jobs:taken"
)

// takeJob has a client wait for a job and take it.
func takeJob(c *respclient.Conn) ([]string, error) {
	return c.Do("BLMOVE", jobs, takenJobs, "LEFT", "RIGHT", "0")
}

// readAll reads every key, and the jobs at the end.
func (h *host) readAll() ([]string, error) {
	var found, errs = []string{}, error(nil)
	read := func(args ...string) []string {
		texts, err := h.client.Do(args...)
		errs = errors.Join(errs, err)
		return texts
	}
	for i := range keys {
		s, ok := shapeOf(keyName(i))
		if !ok {
			found = append(found, strings.Join(read("GET", keyName(i)), " "))
			continue
		}
		found = append(found, strings.Join(s.Elements(read(history.Command(s.All, keyName(i), "")...)), " "))
	}
	return append(found, strings.Join(slices.Concat(read("LRANGE", jobs, "0", "-1"), read("LRANGE", takenJobs, "0", "-1")), " ")), errs
}

// checkJobs compares the jobs that are found after a crash at operation n with those that were sent
// and acked.
func (m *model) checkJobs(n int, found []string) error {
	count := map[string]int{}
	for _, job := range found {
		count[job]++
	}
	for _, sent := range m.sent[jobs] {
		job := strconv.Itoa(sent.v)
		acked := slices.ContainsFunc(m.acked[jobs], func(a timedValue) bool { return a.v == sent.v && a.at <= n })
		if c := count[job]; c > 1 || c == 0 && acked || c > 0 && sent.at > n {
			return fmt.Errorf("job %s is there %d times (acked %t)", job, c, acked)
		}
		delete(count, job)
	}
	if len(count) > 0 {
		return fmt.Errorf("jobs that nobody wanted: %v", count)
	}
	return nil
}

// logCoverage tallies the effects of a log's records.
type logCoverage struct {
	history.Rare
	unswept map[kv.ID]bool // collections whose rows are still there
}

func (x *logCoverage) add(r wal.Record) {
	one := history.RareIn(r)
	x.Unpacked, x.Served = x.Unpacked || one.Unpacked, x.Served || one.Served
	x.Orphaned, x.Swept = append(x.Orphaned, one.Orphaned...), append(x.Swept, one.Swept...)
	for _, id := range one.Orphaned {
		if x.unswept == nil {
			x.unswept = map[kv.ID]bool{}
		}
		x.unswept[id] = true
	}
	for _, id := range one.Swept {
		delete(x.unswept, id)
	}
}

// readCoverage tallies the readable part of the log on a disk.
func readCoverage(fs vfs.FS) *logCoverage {
	x := &logCoverage{}
	_, _ = wal.Verify(fs, "data/groups/default/wal", wal.VerifyOptions{OnFrame: func(f *wal.Frame) error {
		return f.Each(func(r wal.Record) error {
			x.add(r)
			return nil
		})
	}})
	return x
}
