package migrate

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/commands/str"
	"repld/internal/redis/rdbconv"
	"repld/wal"
)

// model is a group whose nodes run real Importers on one shared state, as synchronous replication
// would provide. It can stop an operation at any step and inject a fault there.
type model struct {
	t    *testing.T
	a, b *node

	faults sync.WaitGroup // steps that ran a fault and are not complete

	mu     sync.Mutex
	state  *memorySequence
	active *node
	epoch  int
	left   int // steps until the fault
	fault  func()
}

type node struct {
	*Importer
	refusal error // error for client writes; guarded by model.mu
}

// observed is the context key of the operation whose records count as steps.
type observed struct{}

func newModel(t *testing.T) *model {
	store, err := kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state", CacheBytes: 4 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	g := &model{t: t, state: &memorySequence{seq: store.NewEvaluator()}}
	g.a, g.b = g.newNode("shop"), g.newNode("shop")
	g.promote(g.a)
	return g
}

func (g *model) newNode(cluster string) *node {
	n := &node{}
	home := &commands.Shared{Table: commands.NewTable(str.Commands(), commands.KeyCommands()), MaxString: kv.MaxValueBytes}
	n.Importer = New(Options{
		Cluster: cluster, Dir: g.t.TempDir(), Logger: slog.New(slog.DiscardHandler),
		Submit: func(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
			done(0, g.submit(ctx, n, fn))
		},
		BlockClients: func(why error) { g.locked(func() { n.refusal = why }) },
		Active:       func() bool { return g.leader() == n },
		Setting: func(name string) (value string, ok bool) {
			g.do(func(x *kv.Txn) (err error) { value, ok, err = x.Setting(name); return err })
			return value, ok
		},
		Loader: func() *rdbconv.Loader { return rdbconv.NewLoader(home) },
		Keys:   func() (map[int]int64, error) { return g.keys(), nil },
		Drain:  func(context.Context, string) error { return nil },
		Alarm:  func(string) {},
	})
	return n
}

func (g *model) locked(fn func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	fn()
}

// submit has three steps: before the record, before its outcome is known, and after that.
func (g *model) submit(ctx context.Context, n *node, fn func(backend.Sequence) error) (err error) {
	step := func() {
		if ctx.Value(observed{}) != nil && g.step() {
			g.faults.Done()
		}
	}
	step()
	epoch := 0
	g.locked(func() {
		if epoch = g.epoch; g.active == n {
			err = fn(g.state)
		} else {
			err = errors.New("not the active")
		}
	})
	step()
	g.locked(func() {
		if err == nil && epoch != g.epoch {
			err = backend.ErrUnknown
		}
	})
	step()
	return err
}

// step runs the fault if it is due. Then the caller calls faults.Done when the step is complete.
func (g *model) step() (interrupted bool) {
	var fault func()
	g.locked(func() {
		if g.left--; g.left == 0 {
			fault = g.fault
			g.faults.Add(1)
		}
	})
	if fault != nil {
		fault()
	}
	return fault != nil
}

// interrupt runs op with a fault at a step, counted from 1, and reports whether op got that far.
// The fault can call kill, which cancels op and closes its connections.
func (g *model) interrupt(step int, fault func(kill func()), op func(context.Context) error) (reached bool, err error) {
	ctx, kill := context.WithCancel(context.WithValue(g.t.Context(), observed{}, true))
	defer kill()
	g.locked(func() { g.left, g.fault = step, func() { fault(kill) } })
	err = op(ctx)
	g.locked(func() { reached, g.left = g.left <= 0, 0 })
	g.faults.Wait()
	if !reached && (err != nil || step == 1) {
		g.t.Errorf("without a fault: %d steps, error %v", step-1, err)
	}
	return reached, err
}

// everyStep runs test for the steps 1, 2, ... until the operation ends before its step.
func everyStep(t *testing.T, name string, test func(g *model, step int) (reached bool)) {
	for step, reached := 1, true; reached; step++ {
		reached = false
		if !t.Run(name, func(t *testing.T) { reached = test(newModel(t), step) }) {
			t.Logf("%s fails at step %d", name, step)
			return
		}
	}
}

func (g *model) promote(n *node) {
	g.locked(func() { g.active, g.epoch = nil, g.epoch+1 })
	n.OnPromoted()
	g.locked(func() { g.active = n })
}

func (g *model) leader() (n *node) {
	g.locked(func() { n = g.active })
	return n
}

// writable reports whether the group accepts a client's write.
func (g *model) writable() (yes bool) {
	g.locked(func() { yes = g.active != nil && g.active.refusal == nil })
	return yes
}

// do evaluates one record directly.
func (g *model) do(fn func(*kv.Txn) error) {
	g.locked(func() {
		if err := g.state.Record(rdbconv.LoadTime, fn); err != nil {
			g.t.Error(err)
		}
	})
}

func (g *model) set(db int, key, value string) {
	g.do(func(x *kv.Txn) error { x.SelectDB(db); return x.Set([]byte(key), []byte(value), 0) })
}

func (g *model) keys() map[int]int64 {
	all := map[int]int64{}
	for db := range kv.Databases {
		g.do(func(x *kv.Txn) error {
			x.SelectDB(db)
			n, err := x.Len()
			if n > 0 {
				all[db] = n
			}
			return err
		})
	}
	return all
}
