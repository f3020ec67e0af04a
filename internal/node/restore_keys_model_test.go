//go:build integration

package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/crashmem"
	"repld/test/support/seed"
	"repld/wal"
)

// keyModel knows what each key must hold after a restore of the keys k:*.
type keyModel struct {
	*cluster
	rand    *rand.Rand
	active  *testNode
	client  inlineClient
	keys    []string
	want    map[string]string // the target's value, or the last that a client has left
	pending map[string]bool   // the key may still be missing
	missing string            // what read returns for such a key
}

// create writes a key of a kind with n elements.
func (m *keyModel) create(key string, kind, n int) {
	run := func(commands string) { m.client.runAll(strings.ReplaceAll(commands, "KEY", key)) }
	each := func(command, args string) { m.client.repeat(n, fmt.Sprintf("'%s', '%s', %s", command, key, args)) }
	switch kind {
	case 0:
		m.client.repeat(1, fmt.Sprintf("'SET', '%s', string.rep('v', %d)", key, 400*n))
	case 1:
		each("HSET", "i, i")
		run("HEXPIRE KEY 99999 FIELDS 1 2")
	case 2:
		each("SADD", "i == 100 and string.rep('m', 70000) or i")
	case 3:
		each("ZADD", "i % 7, i")
		run("ZREMRANGEBYRANK KEY 10 4500")
	case 4:
		each("RPUSH", "i")
		run("LINSERT KEY AFTER 2 between")
	case 5:
		each("XADD", "i, 'f', i")
		run(`XGROUP CREATE KEY idle 0; XGROUP CREATE KEY busy 0; XREADGROUP GROUP busy w STREAMS KEY >;
			XACK KEY busy 1`)
	case 6:
		m.client.repeat(1, fmt.Sprintf("'JSON.SET', '%s', '$', cjson.encode({string.rep('v', %d)})", key, 200*n))
	}
	if m.rand.IntN(2) == 0 {
		run("EXPIRE KEY 99999")
	}
}

func (m *keyModel) read(key string) string {
	const script = `return redis.sha1hex(redis.call('DUMP', KEYS[1]) or '') .. redis.call('PEXPIRETIME', KEYS[1])`
	got := m.client.do(`EVAL_RO "%s" 1 %s`, script, key)
	if got[0] == '-' {
		m.t.Fatalf("%s: %s", key, got)
	}
	return got
}

func (m *keyModel) check(key string) {
	m.t.Helper()
	got := m.read(key)
	if got != m.want[key] && (got != m.missing || !m.pending[key]) {
		m.t.Fatalf("%s is %s, want %s; it is missing: %t", key, got, m.want[key], got == m.missing)
	}
	m.pending[key] = got != m.want[key]
}

// actAsClient reads a key, and may write or delete it.
func (m *keyModel) actAsClient() {
	key := m.keys[m.rand.IntN(len(m.keys))]
	m.check(key)
	switch m.rand.IntN(8) {
	case 0:
		m.client.require("OK", "SET %s %d", key, m.rand.Int())
		m.want[key] = m.read(key)
	case 1:
		m.client.runAll(fmt.Sprintf("MULTI; SET %s 1; DEL %[1]s; EXEC", key))
		m.want[key] = m.missing
	default:
		time.Sleep(time.Duration(m.rand.IntN(500)) * time.Microsecond)
		return
	}
	m.pending[key] = false
}

// replaceActive promotes a standby, with or without a power cut of the active.
func (m *keyModel) replaceActive(cutPower bool) {
	former := m.active.o.Name
	others := m.others(former)
	if cutPower {
		m.network.isolate(former, others...)
		disk := m.disks[former].(*crashmem.FS).CrashClone(vfs.CrashCloneCfg{})
		m.stop(former)
		m.disks[former] = disk
	}
	m.active = m.nodes[others[m.rand.IntN(2)]]
	m.promote(m.active.o.Name)
	if cutPower {
		m.network.heal()
		m.start(former)
	}
	m.waitSettled(m.active.o.Name)
	m.client = m.active.inlineClient()
}

// attempt runs the restore beside a client until a fault, and reports whether it has finished.
func (m *keyModel) attempt(req admin.RestoreKeysRequest, records int) bool {
	ctx, cancel := context.WithCancel(m.t.Context())
	defer cancel()
	end := m.active.logEnd().LSN + wal.LSN(records)
	done := m.active.startKeyRestore(ctx, req, 0)
	for m.active.logEnd().LSN < end && len(done) == 0 {
		m.actAsClient()
	}
	if len(done) > 0 {
		requireNoError(m.t, <-done)
		return true
	}
	if fault := m.rand.IntN(3); fault == 0 {
		cancel()
	} else {
		m.replaceActive(fault == 1)
	}
	return <-done == nil
}

// makeMistake creates keys of all kinds and sizes, and deletes them.
func (m *keyModel) makeMistake() {
	m.client.runAll("CONFIG SET json-enabled yes")
	m.missing = m.read("none")
	for _, prefix := range []string{"k", "other"} {
		for i, n := range []int{3, 3, 3, 200, 200, 6000} {
			for kind := 0; kind < 7 && (prefix == "k" || i == 0); kind++ {
				key := fmt.Sprintf("%s:%x:%d:%d", prefix, m.rand.Uint32(), kind, n)
				m.create(key, kind, n)
				m.keys = append(m.keys, key)
				m.want[key] = m.missing
				if m.pending[key] = prefix == "k"; m.pending[key] {
					m.want[key] = m.read(key)
				}
			}
		}
	}
	m.client.runAll("DEL " + strings.Join(m.keys, " "))
}

// R24, R37: whatever interrupts a restore of keys, each key is whole or missing at all times, and
// ends with the client's value or the target's. No other key changes.
func TestRestoreKeysModel(t *testing.T) {
	first, runs := seed.Seed(t), uint64(4)
	if os.Getenv("NIGHTLY") != "" {
		runs = 30
	}
	for i := range runs {
		bubble.Test(t, func(t *testing.T) {
			m := &keyModel{
				cluster: newCluster(t, 1, nil, "a", "b", "c"), rand: rand.New(rand.NewPCG(first, i)),
				want: map[string]string{}, pending: map[string]bool{},
			}
			m.run()
		})
	}
}

func (m *keyModel) run() {
	for name := range m.disks {
		m.disks[name] = crashmem.New()
	}
	m.start()
	m.promote("a")
	m.waitSettled("a")
	m.active = m.nodes["a"]
	m.client = m.active.inlineClient()
	m.makeMistake()
	req := m.active.keysBefore("DEL k:*", "k:*")
	faults := 0
	for !m.attempt(req, 1+m.rand.IntN(8+8*faults)) {
		faults++
	}
	if faults == 0 {
		m.t.Error("nothing has interrupted the run")
	}
	clear(m.pending)
	for _, key := range m.keys {
		m.check(key)
	}
	until(m.t, func() error {
		if b := m.active.backlog(kv.WorkGarbage); b.Pending {
			return fmt.Errorf("staged rows stay: %+v", b)
		}
		return nil
	})
	m.active.expectReplicasEqual(m.t)
	for name, n := range m.nodes {
		if fileExists(m.t, n.o.FS, n.file(datadir.KeyRestore)) {
			m.t.Errorf("the scratch copy stays on %s", name)
		}
	}
}
