package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
)

// Parameters of the point-in-time recovery demo.
const (
	travelDelay  = 40 * time.Second // apply delay of c; must outlast all steps before the hold
	fillKeys     = 1_000_000
	userKeys     = 10_000 // the subset named user:N, which is deleted by mistake
	orderKeys    = 1_000  // good writes after the mistake
	changedAfter = 10     // orders overwritten before the salvage, to cause conflicts
)

// timeTravel fills the store, deletes keys by mistake under load, undoes the deletion, salvages the
// valid later writes, and checks the result.
func (d *demo) timeTravel(ctx context.Context) (string, error) {
	if err := d.begin(ctx); err != nil {
		return "", err
	}
	if err := d.fill(ctx); err != nil {
		return "", err
	}
	if err := d.deleteUsers(ctx); err != nil {
		return "", err
	}
	if err := d.undo(ctx); err != nil {
		return "", err
	}
	salvaged, conflicts, err := d.salvageAll(ctx)
	if err != nil {
		return "", err
	}
	if err := d.verifyRecovery(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("demo-timetravel: keys=%d deleted=%d restored=%d salvaged=%d conflicts=%d acked=%d lost=0 verify=ok promote_ms=%d seconds=%.1f",
		fillKeys, userKeys, userKeys, salvaged, conflicts, d.acked, d.promote.Milliseconds(), time.Since(d.start).Seconds()), nil
}

// bulkClient returns a client with timeouts that are long enough for large pipelines.
func bulkClient(n *node) *redis.Client {
	o := redis.Options{Network: "unix", Addr: n.Socket, PoolSize: 1, MaxRetries: -1, DialTimeout: time.Second, DialerRetries: 1, DisableIdentity: true}
	o.ReadTimeout, o.WriteTimeout = 30*time.Second, 30*time.Second
	return redis.NewClient(&o)
}

func userKey(i int) string  { return fmt.Sprintf("user:%05d", i) }
func orderKey(i int) string { return fmt.Sprintf("order:%04d", i) }

// fill writes the keys in batches.
func (d *demo) fill(ctx context.Context) error {
	d.title(fmt.Sprintf("Loading %d keys, of which %d are users", fillKeys, userKeys))
	c := bulkClient(d.nodes["a"])
	defer c.Close()
	const perSet, perTrip = 500, 20
	begin := time.Now()
	for i := 0; i < fillKeys; {
		_, err := c.Pipelined(ctx, func(p redis.Pipeliner) error {
			for range perTrip {
				pairs := make([]any, 0, 2*perSet)
				for range perSet {
					key := fmt.Sprintf("item:%06d", i)
					if i < userKeys {
						key = userKey(i)
					}
					pairs = append(pairs, key, "value of "+key)
					i++
				}
				p.MSet(ctx, pairs...)
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("fill: %w", err)
		}
	}
	n, err := c.DBSize(ctx).Result()
	if err != nil || n != fillKeys {
		return fmt.Errorf("%d keys after the fill, want %d: %w", n, fillKeys, err)
	}
	d.logf("loaded in %.1f s; c has the keys in its log but has not applied them yet", time.Since(begin).Seconds())
	return nil
}

// deleteUsers deletes the user keys under load, and then makes more valid writes.
func (d *demo) deleteUsers(ctx context.Context) error {
	d.title("While 16 clients write, an operator accidentally deletes all keys that match user:*")
	d.writers.start(ctx, d.nodes["a"])
	if err := d.progress(ctx, 2*time.Second); err != nil {
		return err
	}
	c := bulkClient(d.nodes["a"])
	defer c.Close()
	deleted := int64(0)
	for cursor := uint64(0); ; {
		keys, next, err := c.Scan(ctx, cursor, "user:*", 1000).Result()
		if err != nil {
			return fmt.Errorf("scan: %w", err)
		}
		if len(keys) > 0 {
			n, err := c.Del(ctx, keys...).Result()
			if err != nil {
				return fmt.Errorf("del: %w", err)
			}
			deleted += n
		}
		if cursor = next; cursor == 0 || deleted == userKeys {
			break
		}
	}
	if deleted != userKeys {
		return fmt.Errorf("%d users deleted, want %d", deleted, userKeys)
	}
	d.logf("%d users were deleted on both a and b", deleted)
	_, err := c.Pipelined(ctx, func(p redis.Pipeliner) error {
		for i := range orderKeys {
			p.Set(ctx, orderKey(i), "good", 0)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("write the orders: %w", err)
	}
	d.logf("%d valid orders were written after the deletion", orderKeys)
	return d.progress(ctx, time.Second)
}

// undo holds c, shows the plan, and promotes c to the point just before the deletion, while the
// writers run.
func (d *demo) undo(ctx context.Context) error {
	d.title("Recovery: pause replay on c, find the deletion, and promote c to the point just before it")
	c := d.nodes["c"]
	text, err := d.replctl(ctx, "--config", c.ConfigFile, "hold", "c", "--reason", "users deleted")
	if err != nil {
		return err
	}
	d.show(text)
	if text, err = d.replctl(ctx, "--config", c.ConfigFile, "promote", "c", "--before", "DEL user:*", "--plan"); err != nil {
		return err
	}
	d.show(text)
	begin := time.Now()
	if text, err = d.replctl(ctx, "--config", c.ConfigFile, "-o", "json", "promote", "c", "--before", "DEL user:*", "--yes", "--reason", "users deleted"); err != nil {
		return err
	}
	d.promote = time.Since(begin)
	var out admin.PromoteResult
	if err := json.Unmarshal([]byte(text), &out); err != nil {
		return fmt.Errorf("read the result of replctl promote: %w", err)
	}
	d.epoch = out.Epoch
	if err := d.moveWriters(ctx, "c"); err != nil {
		return err
	}
	d.logf("c is active in epoch %d after %d ms: history ends at LSN %d, %d records replayed, %d quarantined; clients write to c", out.Epoch, d.promote.Milliseconds(), out.Moment.LSN, out.Replay, out.Moment.Quarantined)
	back, err := d.countPresent(ctx, userKeys, userKey, func(key string) string { return "value of " + key })
	if err != nil {
		return err
	}
	d.logf("%d of %d users are restored", back, userKeys)
	if back != userKeys {
		return fmt.Errorf("%d users after the promotion, want %d", back, userKeys)
	}
	there, err := d.countPresent(ctx, orderKeys, orderKey, nil)
	if err != nil || there != 0 {
		return fmt.Errorf("%d orders in the new history before the salvage, want none: %w", there, err)
	}
	return d.progress(ctx, time.Second)
}

// countPresent counts how many of n keys exist on the active with the expected value.
func (d *demo) countPresent(ctx context.Context, n int, name func(int) string, want func(key string) string) (int, error) {
	c := bulkClient(d.nodes["c"])
	defer c.Close()
	found := 0
	for i := 0; i < n; i += 500 {
		var keys []string
		for j := i; j < min(i+500, n); j++ {
			keys = append(keys, name(j))
		}
		values, err := c.MGet(ctx, keys...).Result()
		if err != nil {
			return 0, fmt.Errorf("count: %w", err)
		}
		for j, v := range values {
			if v != nil && (want == nil || v == want(keys[j])) {
				found++
			}
		}
	}
	return found, nil
}

// salvageAll reapplies the valid writes made after the deletion: first from c's quarantined
// records, then from those of the old active, which may have more.
func (d *demo) salvageAll(ctx context.Context) (salvaged, conflicts uint64, err error) {
	d.title(fmt.Sprintf("Salvage: reapply the later writes without the deletion; %d orders have changed in the meantime", changedAfter))
	c := bulkClient(d.nodes["c"])
	defer c.Close()
	for i := range changedAfter {
		if err := c.Set(ctx, orderKey(i), "changed since", 0).Err(); err != nil {
			return 0, 0, err
		}
	}
	for _, name := range []string{"a", "b"} {
		if err := d.waitRejoined(ctx, d.nodes[name]); err != nil {
			return 0, 0, err
		}
	}
	d.writers.stop()
	total, gone, err := d.writers.missing(ctx, d.nodes["c"])
	if err != nil {
		return 0, 0, err
	}
	d.logf("writers stopped after %d acknowledged writes, of which %d exist only in quarantined records", total, len(gone))
	for _, name := range []string{"c", "a"} {
		r, err := d.salvage(ctx, name)
		if err != nil {
			return 0, 0, err
		}
		d.logf("salvage from %s: %d keys reapplied, %d skipped as conflicts, %d already present, %d accidental deletions excluded", name, r.Apply, r.Conflicts, r.Same, r.Excepted)
		salvaged += r.Apply
		if r.Excepted != userKeys || r.Conflicts != changedAfter {
			return 0, 0, fmt.Errorf("salvage from %s: %d conflicts and %d left out, want %d and %d", name, r.Conflicts, r.Excepted, changedAfter, userKeys)
		}
		conflicts = r.Conflicts
	}
	// A write with an unknown outcome may or may not be among the quarantined records.
	least := uint64(len(gone) + orderKeys - changedAfter)
	if most := least + uint64(d.writers.unknown.Load()); salvaged < least || salvaged > most {
		return 0, 0, fmt.Errorf("%d keys salvaged, want %d to %d", salvaged, least, most)
	}
	return salvaged, conflicts, nil
}

// salvage runs replctl salvage apply on a node's most recently quarantined records.
func (d *demo) salvage(ctx context.Context, name string) (admin.SalvageResult, error) {
	var r admin.SalvageResult
	all, err := admin.DivergedSuffixes.Call(ctx, d.nodes[name].Admin(), admin.None{})
	if err != nil || len(all) == 0 {
		return r, fmt.Errorf("%s has set nothing aside: %w", name, err)
	}
	text, err := d.replctl(ctx, "--config", d.nodes["c"].ConfigFile, "-o", "json", "salvage", "apply", all[len(all)-1].Name, "--node", name, "--except", "DEL user:*", "--limit", "1")
	var exit *exec.ExitError
	if err != nil && !(errors.As(err, &exit) && exit.ExitCode() == 3) {
		// exit code 3 means that conflicts remain.
		return r, err
	}
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return r, fmt.Errorf("read the result of replctl salvage: %w", err)
	}
	return r, nil
}

// verifyRecovery reads everything back and compares the nodes.
func (d *demo) verifyRecovery(ctx context.Context) error {
	d.title("Is the recovered data complete?")
	total, lost, err := d.writers.missing(ctx, d.nodes["c"])
	if err != nil {
		return err
	}
	if len(lost) > 0 {
		return fmt.Errorf("%d of %d acknowledged writes are missing after the salvage, the first is %s", len(lost), total, lost[0])
	}
	d.acked = total
	for _, check := range []struct {
		what string
		n    int
		name func(int) string
		want func(string) string
	}{
		{"users", userKeys, userKey, func(key string) string { return "value of " + key }},
		{"orders changed after the promotion", changedAfter, orderKey, func(string) string { return "changed since" }},
		{"other orders", orderKeys - changedAfter, func(i int) string { return orderKey(i + changedAfter) }, func(string) string { return "good" }},
	} {
		n, err := d.countPresent(ctx, check.n, check.name, check.want)
		if err != nil {
			return err
		}
		d.logf("found %d of %d %s", n, check.n, check.what)
		if n != check.n {
			return fmt.Errorf("%d of %d %s", n, check.n, check.what)
		}
	}
	d.logf("found %d of %d acknowledged client writes", total, total)
	for _, name := range []string{"a", "b"} {
		if err := d.waitRejoined(ctx, d.nodes[name]); err != nil {
			return err
		}
	}
	text, err := d.replctl(ctx, "--config", d.nodes["c"].ConfigFile, "verify")
	if err != nil {
		return err
	}
	d.show(strings.TrimSpace(text))
	return d.showStatus(ctx, "c")
}
