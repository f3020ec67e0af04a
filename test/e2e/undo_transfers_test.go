//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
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

// transfer moves 1 between two accounts, and leaves a receipt.
const transfer = `redis.call('DECR', KEYS[1]) redis.call('INCR', KEYS[2]) redis.call('SET', KEYS[3], 'paid') return 1`

// bank makes transfers among the accounts NAME:0 to NAME:3 until it is stopped.
type bank struct {
	name     string
	mu       sync.Mutex
	receipts []string // of the acknowledged transfers
	refusal  string
}

func (b *bank) accounts() (keys []string) {
	for i := range 4 {
		keys = append(keys, fmt.Sprint(b.name, ":", i))
	}
	return keys
}

func (b *bank) run(ctx context.Context, clients []*redis.Client) {
	accounts := b.accounts()
	for i, tick := 0, time.Tick(20*time.Millisecond); ctx.Err() == nil; i++ {
		keys := []string{accounts[i%4], accounts[(i+1+i/4%3)%4], fmt.Sprint("receipt:", b.name, i)}
		err := clients[i%len(clients)].Eval(ctx, transfer, keys).Err()
		b.mu.Lock()
		if err == nil {
			b.receipts = append(b.receipts, keys[2])
		} else if strings.HasPrefix(err.Error(), "MISCONF") {
			b.refusal = err.Error()
		}
		b.mu.Unlock()
		<-tick
	}
}

// await waits until a transfer is refused for the salvage, or else until five more have succeeded.
func (b *bank) await(t *testing.T, refused bool) (refusal string) {
	t.Helper()
	b.mu.Lock()
	want := len(b.receipts) + 5
	b.refusal = ""
	b.mu.Unlock()
	cluster.Until(t, time.Minute, func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		if refusal = b.refusal; (refused && refusal == "") || (!refused && len(b.receipts) < want) {
			return fmt.Errorf("%s has made %d transfers; the last refusal is %q", b.name, len(b.receipts), refusal)
		}
		return nil
	})
	return refusal
}

// R37: transfers go on during a rollback and its salvage. The sums stay exact, and each
// acknowledged transfer is back or is named, even where the mistake has deleted an account.
//
// Faults: P1 (SIGKILL of the active between a rollback and its salvage)
func TestTransfersDuringRollback(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	c := newUndoCluster(t, harness.Spec{}, nil)
	var clients []*redis.Client
	for _, n := range c.Nodes() {
		clients = append(clients, c.Connect(n.OverSocket(c.User("app"))))
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	hit, spared := &bank{name: "hit"}, &bank{name: "spared"}
	for _, b := range []*bank{hit, spared} {
		for _, account := range b.accounts() {
			c.do("SET", account, 100)
		}
		running.Go(func() { b.run(ctx, clients) })
	}
	hit.await(t, false)
	c.do("DEL", "hit:0")
	hit.await(t, false)

	n := c.active()
	c.find(c.shell(n, "replctl restore --in-place --before 'DEL hit:*' --force", 0), "WRITES ARE REFUSED")
	c.find(c.shell(n, "replctl restore --in-place --before 'DEL hit:*' --force", 0),
		"(?s)already restored.*WRITES ARE REFUSED")
	spared.await(t, true)
	password := filepath.Join(t.TempDir(), "password")
	cluster.Must(t, os.WriteFile(password, []byte(strings.Repeat("secret", 8)), 0o600))
	c.shell(n, "replctl user add auditor --password-file "+password, 0)
	c.WaitHealthy()
	n.Kill()
	c.WaitActive(0, time.Minute, n.Name)
	n.Start()
	refusal := spared.await(t, true)
	apply := c.find(refusal, "`(replctl salvage apply .*?)`")
	c.find(c.shell(c.active(), "replctl status", 3), regexp.QuoteMeta(apply)+".*replctl salvage give-up")
	c.find(c.shell(c.active(), apply+" --keys none", 0), "STILL REFUSED")
	named := c.shell(c.active(), apply+" --limit 1000", 3)
	c.shell(c.active(), c.find(named, "STILL REFUSED.*`(replctl salvage give-up .*?)`"), 0)
	spared.await(t, false)
	stop()
	running.Wait()

	active := c.active()
	for _, b := range []*bank{hit, spared} {
		sum := 0
		for _, account := range b.accounts() {
			balance, _ := strconv.Atoi(c.do("GET", account))
			sum += balance
		}
		if sum != 400 {
			t.Errorf("the accounts of %s have %d", b.name, sum)
		}
		for _, receipt := range b.receipts {
			isNamed := b == hit && regexp.MustCompile(`conflict +set +"`+receipt+`"`).MatchString(named)
			if !isNamed && active.Redis().Exists(t.Context(), receipt).Val() != 1 {
				t.Errorf("%s is missing", receipt)
			}
		}
	}
}

// The wait for a salvage survives a restart and a second rollback, and each refusal has a way out.
func TestWritesWaitForEachRollback(t *testing.T) {
	t.Parallel()
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	for _, key := range []string{"kept", "first", "between", "second", "last"} {
		c.do("SET", key, 1)
	}
	c.shell(n, "replctl restore --in-place --before 'SET second' --force", 0)
	c.shell(n, "replctl restore --in-place --before 'SET first' --force", 0)
	n.Restart()
	c.expect("1", "GET", "kept")
	c.shell(n, "replctl salvage give-up 1-2-3", 2)
	for _, verb := range []string{"give-up", "apply"} {
		refusal := fmt.Sprint(n.Redis().Set(t.Context(), "new", 1, 0).Err())
		c.shell(n, c.find(refusal, "`(replctl salvage "+verb+" .*?)`"), 0)
	}
	n.Restart()
	c.do("SET", "new", 1)
	c.expect("[1 <nil> <nil> <nil> 1]", "MGET", "kept", "first", "between", "second", "last")
}
