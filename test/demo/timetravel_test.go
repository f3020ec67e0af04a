//go:build e2e

package demo

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

const (
	travelDelay   = 40 * time.Second // apply delay of c; must outlast all steps before the hold
	fillKeys      = 1_000_000
	userKeys      = 10_000 // the subset named user:N, which is deleted by mistake
	orderKeys     = 1_000  // valid writes after the mistake
	changedOrders = 10     // overwritten before the salvage, to cause conflicts

	mistake = "DEL user:*"
)

var (
	users  = numbered("user:%05d", userKeys)
	orders = numbered("order:%04d", orderKeys)
)

func numbered(format string, count int) (keys []string) {
	for i := range count {
		keys = append(keys, fmt.Sprintf(format, i))
	}
	return keys
}

// The values of the keys.
func loadedValue(key string) any { return "value of " + key }
func validOrder(string) any      { return "good" }
func changedOrder(string) any    { return "changed since" }
func absent(string) any          { return nil }

// TestTimeTravelDemo is make demo-timetravel. It fills the store, deletes keys by mistake under
// load, undoes the deletion, salvages the valid later writes, and checks the result.
func TestTimeTravelDemo(t *testing.T) {
	d := begin(t, travelDelay, cluster.Spec{})
	d.say("all nodes started; none is active yet, because this demo uses manual promotion")
	_, took := d.promote(d.a, "--reason", "first start")
	d.say("replctl promote a: took %d ms", took.Milliseconds())
	d.showStatus(d.a)
	d.fill()
	d.deleteUsers()
	took = d.undoDeletion()
	salvaged, conflicts := d.salvageLaterWrites()
	d.verifyRecovery()
	fmt.Printf("demo-timetravel: keys=%d deleted=%d restored=%d salvaged=%d conflicts=%d acked=%d lost=0 verify=ok "+
		"promote_ms=%d seconds=%.1f\n", fillKeys, userKeys, userKeys, salvaged, conflicts, d.writers.Acked(),
		took.Milliseconds(), time.Since(d.start).Seconds())
}

func (d *demo) fill() {
	title("Loading %d keys, of which %d are users", fillKeys, userKeys)
	const perCommand, perPipeline = 500, 20 * 500
	began := time.Now()
	for part := range slices.Chunk(append(numbered("item:%06d", fillKeys-userKeys), users...), perPipeline) {
		pipe := d.a.Redis().Pipeline()
		for keys := range slices.Chunk(part, perCommand) {
			var pairs []any
			for _, key := range keys {
				pairs = append(pairs, key, loadedValue(key))
			}
			pipe.MSet(d.t.Context(), pairs...)
		}
		_, err := pipe.Exec(d.t.Context())
		d.must(err)
	}
	if n, err := d.a.Redis().DBSize(d.t.Context()).Result(); n != fillKeys {
		d.t.Fatalf("%d keys after the fill, want %d: %v", n, fillKeys, err)
	}
	d.say("loaded in %.1f s; c has the keys in its log but has not applied them yet", time.Since(began).Seconds())
}

// set writes each key with a command of its own.
func (d *demo) set(n *cluster.Node, keys []string, value func(key string) any) {
	_, err := n.Redis().Pipelined(d.t.Context(), func(pipe redis.Pipeliner) error {
		for _, key := range keys {
			pipe.Set(d.t.Context(), key, value(key), 0)
		}
		return nil
	})
	d.must(err)
}

// expect checks the values of keys on c.
func (d *demo) expect(what string, keys []string, want func(key string) any) {
	d.t.Helper()
	for part := range slices.Chunk(keys, 500) {
		values, err := d.c.Redis().MGet(d.t.Context(), part...).Result()
		d.must(err)
		for i, key := range part {
			if values[i] != want(key) {
				d.t.Fatalf("%s: %s is %v, want %v", what, key, values[i], want(key))
			}
		}
	}
}

// deleteUsers deletes the user keys under load, and then makes more valid writes.
func (d *demo) deleteUsers() {
	title("While %d clients write, an operator accidentally deletes all keys that match user:*", writerCount)
	d.startWriters(d.a)
	d.showProgress(2)
	ctx, client := d.t.Context(), d.a.Redis()
	for cursor, deleted := uint64(0), int64(0); deleted < userKeys; {
		keys, next, err := client.Scan(ctx, cursor, "user:*", 1000).Result()
		d.must(err)
		if len(keys) > 0 {
			n, err := client.Del(ctx, keys...).Result()
			d.must(err)
			deleted += n
		}
		if cursor = next; deleted > userKeys || cursor == 0 && deleted < userKeys {
			d.t.Fatalf("%d users deleted, want %d", deleted, userKeys)
		}
	}
	d.say("%d users were deleted on both a and b", userKeys)
	d.set(d.a, orders, validOrder)
	d.say("%d valid orders were written after the deletion", orderKeys)
	d.showProgress(1)
}

// undoDeletion holds c, shows the plan, and promotes c to the point just before the deletion, while
// the writers run. It returns how long the promotion took.
func (d *demo) undoDeletion() time.Duration {
	title("Recovery: pause replay on c, find the deletion, and promote c to the point just before it")
	show(d.replctl(d.c, "hold", "c", "--reason", "users deleted"))
	show(d.replctl(d.c, "promote", "c", "--before", mistake, "--plan"))
	r, took := d.promote(d.c, "--before", mistake, "--yes", "--reason", "users deleted")
	d.writers.Move(d.c)
	d.awaitFirstAck()
	d.say("c is active in epoch %d after %d ms: history ends at LSN %d, %d records replayed, %d quarantined; "+
		"clients write to c", r.Epoch, took.Milliseconds(), r.Moment.LSN, r.Replay, r.Moment.Quarantined)
	d.expect("after the promotion", users, loadedValue)
	d.say("%d of %d users are restored", userKeys, userKeys)
	d.expect("before the salvage", orders, absent)
	d.showProgress(1)
	return took
}

// salvageLaterWrites reapplies the valid writes made after the deletion: first from c's quarantined
// records, then from those of the old active, which may have more.
func (d *demo) salvageLaterWrites() (salvaged, conflicts uint64) {
	title("Salvage: reapply the later writes without the deletion; %d orders have changed in the meantime", changedOrders)
	d.set(d.c, orders[:changedOrders], changedOrder)
	d.awaitRejoin(d.a)
	d.awaitRejoin(d.b)
	acked, quarantined := d.writers.Stop(), len(d.writers.Missing(d.c))
	d.say("writers stopped after %d acknowledged writes, of which %d exist only in quarantined records", acked, quarantined)
	for _, from := range []*cluster.Node{d.c, d.a} {
		r := d.salvage(from)
		d.say("salvage from %s: %d keys reapplied, %d skipped as conflicts, %d already present, "+
			"%d accidental deletions excluded", from.Name, r.Apply, r.Conflicts, r.Same, r.Excepted)
		if r.Excepted != userKeys || r.Conflicts != changedOrders {
			d.t.Fatalf("want %d conflicts and %d exclusions", changedOrders, userKeys)
		}
		salvaged, conflicts = salvaged+r.Apply, r.Conflicts
	}
	// A write with an unknown outcome may or may not be among the quarantined records.
	_, unknown := d.writers.Failures()
	least := uint64(quarantined + orderKeys - changedOrders)
	if most := least + uint64(unknown); salvaged < least || salvaged > most {
		d.t.Fatalf("%d keys salvaged, want %d to %d", salvaged, least, most)
	}
	return salvaged, conflicts
}

// salvage runs replctl salvage apply on a node's most recently quarantined records.
func (d *demo) salvage(from *cluster.Node) (r admin.SalvageResult) {
	suffixes, err := admin.DivergedSuffixes.Call(d.t.Context(), from.Node.Admin(), admin.None{})
	if len(suffixes) == 0 {
		d.t.Fatalf("%s has quarantined nothing: %v", from.Name, err)
	}
	text := d.replctlAllowing(exitDegraded, "--socket", d.c.AdminSocket(), "-o", "json",
		"salvage", "apply", suffixes[len(suffixes)-1].Name, "--node", from.Name, "--except", mistake, "--limit", "1")
	d.must(json.Unmarshal([]byte(text), &r))
	return r
}

// verifyRecovery reads everything back and compares the nodes.
func (d *demo) verifyRecovery() {
	title("Is the recovered data complete?")
	found := func(what string, keys []string, want func(string) any) {
		d.expect(what, keys, want)
		d.say("found %d of %[1]d %s", len(keys), what)
	}
	found("users", users, loadedValue)
	found("orders changed after the promotion", orders[:changedOrders], changedOrder)
	found("other orders", orders[changedOrders:], validOrder)
	d.writers.Check(d.c)
	d.say("found %d of %[1]d acknowledged client writes", d.writers.Acked())
	d.awaitRejoin(d.a)
	d.awaitRejoin(d.b)
	show(d.replctl(d.c, "verify"))
	d.showStatus(d.c)
}
