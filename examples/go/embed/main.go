// Embed replicates a list of words between two nodes with the packages wal, replicate and
// failover. It promotes the standby, and shows that the former active is fenced.
//
// Both nodes run in this process, but share only TCP connections and the token's directory. They
// always start empty. A real service also needs TLS, snapshots to trim the log, a check of
// [wal.Recovery] after a restart, and a [failover.Lease] for reads that are never stale.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"repld/failover"
)

func main() {
	dir, err := os.MkdirTemp("", "embed")
	check(err)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	a, b := open(dir, "a", "b"), open(dir, "b", "a")
	a.start(ctx, b.listener.Addr())
	b.start(ctx, a.listener.Addr())
	check(await(ctx, func() bool { return a.reachesPeer(ctx) && b.reachesPeer(ctx) }))

	promote(ctx, a)
	write(ctx, a, "one")
	write(ctx, a, "two")
	show(ctx, b, 2)

	promote(ctx, b)
	write(ctx, a, "stale")
	write(ctx, b, "three")
	show(ctx, a, 3)

	cancel()
	check(errors.Join(a.close(), b.close(), os.RemoveAll(dir)))
}

func promote(ctx context.Context, n *node) {
	result, err := n.runner.Promote(ctx, failover.PromoteOptions{Reason: "example"}, nil)
	check(err)
	fmt.Printf("%s is active in epoch %d\n", n.name, result.Epoch)
}

func write(ctx context.Context, n *node, word string) {
	err := n.add(ctx, word)
	if errors.Is(err, failover.ErrFenced) {
		fmt.Printf("%s refuses %q: fenced by epoch %d of %s\n",
			n.name, word, n.fence.Epoch(), n.fence.Holder())
		return
	}
	check(err)
	fmt.Printf("%s commits %q\n", n.name, word)
}

func show(ctx context.Context, n *node, count int) {
	check(await(ctx, func() bool { return len(n.state.read()) >= count }))
	fmt.Printf("%s has %q\n", n.name, n.state.read())
}

// await polls for brevity. The callbacks of the writer and the sender could wake it instead.
func await(ctx context.Context, done func() bool) error {
	for !done() {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
