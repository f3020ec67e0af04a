//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/seed"
	"repld/test/support/testenv"
)

// deletionModel knows what each key held when a deletion in batches removed it. Keys with a q are
// lists, and the others strings. No value is written twice.
type deletionModel struct {
	*undoCluster
	rng    *rand.Rand
	node   *cluster.Node // the active
	prefix string
	busy   bool // clients also write to removed keys, and create queues during the mistake
	writes int

	present   map[string][]string
	removed   map[string][]string
	taken     map[string][]string // the jobs that workers have popped during the restore
	inMistake bool
}

// R37: whenever the exit code is 0, each removed key has returned once with its last value, or has
// expired. Otherwise it is named. Without later writes to such keys, the code is 0.
//
// Faults: P1 (SIGKILL of the active during a deletion, and during the restore of its keys)
func TestDeletedKeysReturnOrAreNamed(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{}, nil)
	rng := rand.New(rand.NewPCG(seed.Seed(t), 0))
	for round := range testenv.Size(2, 12) {
		m := &deletionModel{
			undoCluster: c, rng: rng, node: c.active(), prefix: fmt.Sprint(round, ":"), busy: round%2 == 1,
			present: map[string][]string{}, removed: map[string][]string{}, taken: map[string][]string{},
		}
		m.run(round%4 == 1 || round%4 == 2)
	}
}

func (m *deletionModel) send(args ...any) any {
	m.t.Helper()
	reply, err := m.node.Redis().Do(m.t.Context(), args...).Result()
	if !errors.Is(err, redis.Nil) {
		cluster.Must(m.t, err)
	}
	return reply
}

func isQueue(key string) bool { return strings.Contains(key, "q") }

func (m *deletionModel) write(key string) {
	m.writes++
	value := fmt.Sprint(m.writes)
	if isQueue(key) {
		m.send("RPUSH", key, value)
		m.present[key] = append(m.present[key], value)
	} else {
		m.send("SET", key, value)
		m.present[key] = []string{value}
	}
}

// noteRemoval counts every deletion during the mistake as part of it.
func (m *deletionModel) noteRemoval(key string) {
	if m.inMistake && m.removed[key] == nil {
		m.removed[key] = m.present[key]
	}
	delete(m.present, key)
}

func (m *deletionModel) remove(keys ...string) {
	args := []any{"DEL"}
	for _, key := range keys {
		args = append(args, key)
		m.noteRemoval(key)
	}
	m.send(args...)
}

// actAsClient writes, takes or deletes one of some keys.
func (m *deletionModel) actAsClient(keys []string) {
	key := keys[m.rng.IntN(len(keys))]
	jobs := m.present[key]
	switch kind := m.rng.IntN(6); {
	case !m.busy && (m.removed[key] != nil || (jobs == nil && isQueue(key))):
	case kind < 3 || jobs == nil:
		m.write(key)
	case kind < 5 && isQueue(key) && len(jobs) > 1:
		m.send("LPOP", key)
		m.present[key] = jobs[1:]
	case kind < 5 && isQueue(key):
		m.send("LPOP", key)
		delete(m.present, key)
	case kind < 5:
		m.send("GETDEL", key)
		delete(m.present, key)
	default:
		m.remove(key)
	}
}

// actLater uses keys that the mistake has not removed.
func (m *deletionModel) actLater() {
	m.write(m.prefix + "spared")
	m.write(m.prefix + "later")
	m.remove(m.prefix + "later")
}

func (m *deletionModel) replaceActive() {
	m.WaitHealthy()
	former := m.node
	former.Kill()
	m.WaitActive(0, time.Minute, former.Name)
	former.Start()
	m.node = m.active()
}

func (m *deletionModel) committed() string {
	s, err := m.node.Status()
	cluster.Must(m.t, err)
	return fmt.Sprint(s.Committed)
}

// makeMistake returns the keys that clients use, and the flags with the ends of the mistake.
func (m *deletionModel) makeMistake(withFailover bool) (keys []string, flags string) {
	for i := range 60 {
		key := fmt.Sprint(m.prefix, []string{"s", "q"}[i%2], i)
		keys = append(keys, key)
		for n := m.rng.IntN(4); n > 0; n-- {
			m.write(key)
		}
	}
	m.write(m.prefix + "spared")
	m.send("SET", m.prefix+"expiring", 1)
	const filler = `for i = 1, 20000 do redis.call(ARGV[1], ARGV[2] .. i, unpack(ARGV, 3)) end`
	m.send("EVAL", filler, 0, "SET", m.prefix+"filler", 1) // so that the restore takes many records
	flags = " --after " + m.committed()

	m.inMistake = true
	m.send("EVAL", filler, 0, "DEL", m.prefix+"filler")
	m.send("PEXPIRE", m.prefix+"expiring", 2000)
	m.send("DEL", m.prefix+"expiring")
	m.rng.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	for i := 0; i < len(keys); i += 6 {
		for range 10 {
			m.actAsClient(keys)
		}
		if i == 30 && withFailover {
			m.replaceActive()
		}
		m.remove(keys[i : i+6]...)
	}
	m.inMistake = false
	return keys, flags + " --through " + m.committed()
}

func (m *deletionModel) run(failOverInMistake bool) {
	keys, ends := m.makeMistake(failOverInMistake)
	actOnAll := func() {
		m.actLater()
		for i := 0; m.busy && i < 3; i++ {
			m.actAsClient(keys)
		}
	}
	actOnAll()
	if !m.busy { // the log cannot tell the deletions of actLater from the mistake
		ends += " --routine"
	}
	plan := m.shell(m.node, fmt.Sprintf("replctl restore --keys '%s*' --before 'DEL %[1]s*' --plan%s", m.prefix, ends), 0)
	command := m.find(plan, printedRestore)
	actOnAll()
	m.attempt(command, func(p *os.Process) {
		if failOverInMistake {
			_ = p.Kill() // it may have ended
		} else {
			m.replaceActive()
		}
	})
	for range 2 {
		m.check(m.attempt(command, func(*os.Process) {}))
	}
	for _, key := range keys {
		if m.present[key] == nil && m.removed[key] == nil {
			m.expect("0", "EXISTS", key) // what clients have taken does not return
		}
	}
}

// attempt runs a command beside a worker, and calls fault once it has written keys. It returns the
// exit code and the JSON.
func (m *deletionModel) attempt(command string, fault func(*os.Process)) (int, []byte) {
	var out bytes.Buffer
	cmd := m.command(m.node, "exec "+command+" -o json")
	cmd.Stdout = &out
	cluster.Must(m.t, cmd.Start())
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	for struck := false; len(done) == 0; {
		m.actLater()
		m.takeJobs()
		if !struck && m.send("EXISTS", m.prefix+"filler1") == int64(1) {
			fault(cmd.Process)
			struck = true
		}
	}
	if err := <-done; err != nil && !errors.As(err, new(*exec.ExitError)) {
		m.t.Fatal(err)
	}
	m.takeJobs()
	return cmd.ProcessState.ExitCode(), out.Bytes()
}

// takeJobs drains the queues that have returned.
func (m *deletionModel) takeJobs() {
	for key := range m.removed {
		if !isQueue(key) || m.present[key] != nil {
			continue
		}
		jobs, _ := m.send("LPOP", key, 100).([]any)
		for _, job := range jobs {
			m.taken[key] = append(m.taken[key], job.(string))
		}
	}
}

func (m *deletionModel) check(code int, output []byte) {
	var result struct {
		Groups []struct {
			admin.RestoreKeysResult
			Target admin.KeyTarget
		}
	}
	if err := json.Unmarshal(output, &result); err != nil || (code != 0 && (code != 3 || !m.busy)) {
		m.t.Fatalf("%s exits with %d: %s", m.prefix, code, output)
	}
	g := result.Groups[0]
	named := slices.Concat(g.Listed, g.Target.Listed)
	m.t.Logf("%s exits with %d: %+v", m.prefix, code, g.KeyCounts)
	for _, key := range slices.Sorted(maps.Keys(m.removed)) {
		got, want := m.taken[key], m.removed[key]
		if !isQueue(key) {
			got = []string{fmt.Sprint(m.send("GET", key))}
		}
		isNamed := code == 3 && slices.ContainsFunc(named, func(k admin.ListedKey) bool { return k.Name == key })
		if want != nil && !slices.Equal(got, want) && (!isNamed || (isQueue(key) && got != nil)) {
			m.t.Errorf("%s has returned as %v, want %v", key, got, want)
		}
	}
	spared := m.prefix + "spared"
	m.expect(m.present[spared][0], "GET", spared)
	m.expect("0", "EXISTS", m.prefix+"later")
	m.expect("2", "EXISTS", m.prefix+"filler1", m.prefix+"filler9999")
	if ttl := m.send("PTTL", m.prefix+"expiring"); ttl == int64(-1) {
		m.t.Error("a key has returned without the TTL that it got during the mistake")
	}
}
