package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"repld/test/torture/serial"
)

// A client cannot see when a server has noticed its close. A worker counts as gone once the same
// node has completed departureWrites writes in a row, departurePause apart, that were sent after
// the close. Each takes the path that the close took, and a node that is paused or starved
// completes none, so a close that is merely in transit does not count.
const (
	departureWrites = 40
	departurePause  = 25 * time.Millisecond
)

// waysToLeave are the ways in which a worker ends its connection while it waits for a job.
var waysToLeave = []struct {
	name  string
	leave func(*plainConn) error
}{
	{"close", func(c *plainConn) error { return c.Close() }}, // with close_notify over TLS
	{"exit", func(c *plainConn) error { return c.transport().Close() }},
	{"reset", (*plainConn).reset},
	{"half-close", (*plainConn).closeWrite},
	{"QUIT and close", func(c *plainConn) error { return errors.Join(c.send("QUIT"), c.Close()) }},
}

// endlessPops are commands that wait for a job in the list KEY without a timeout.
var endlessPops = []string{
	"BLPOP KEY 0", "BRPOP KEY 0", "BLMPOP 0 1 KEY LEFT", "BLMOVE KEY KEY:taken LEFT RIGHT 0",
}

// replaceWorkers lets a worker leave in each way, each from a new queue. It then pushes a job to
// each of the queues, which the next worker must get (R25).
func (c *client) replaceWorkers(ctx context.Context) error {
	pops, err := c.abandonPops(ctx)
	if err != nil {
		c.reconnect() // the pooled connection may be to another node, and would hide a redirect
		return err
	}
	c.load.record(pops)
	var pushes, nextPops []request
	for _, pop := range pops {
		key := pop.Ops[0].Key
		pushes, nextPops = append(pushes, single(c.load.newJob(key))), append(nextPops, blockingPop(key))
	}
	if _, err := c.send(ctx, pushes...); err != nil {
		return err
	}
	_, err = c.send(ctx, nextPops...)
	return err
}

// abandonPops starts the workers, lets them leave, and returns their pops once they count as gone.
func (c *client) abandonPops(ctx context.Context) ([]serial.Txn, error) {
	writer, err := c.dialPlain(ctx)
	if err != nil {
		return nil, err
	}
	defer writer.Close()
	var pops []serial.Txn
	for _, way := range waysToLeave {
		worker, err := c.dialPlain(ctx)
		if err != nil {
			return nil, err
		}
		defer worker.Close()
		key := fmt.Sprintf("%sleft%d", c.load.o.Prefix, c.load.nextID())
		command := strings.ReplaceAll(endlessPops[c.rnd.IntN(len(endlessPops))], "KEY", key)
		pops = append(pops, serial.Txn{
			Client: fmt.Sprintf("%s (%s, then %s)", c.route.Name, strings.Fields(command)[0], way.name),
			Start:  time.Since(c.load.origin), Outcome: serial.Unknown, Abandoned: true,
			Ops: []serial.Op{{Verb: serial.Pop, Key: key}},
		})
		if err := c.startWaiting(worker, writer, command); err != nil {
			return nil, err
		}
		if err := way.leave(worker); err != nil {
			return nil, err
		}
	}
	for range departureWrites {
		time.Sleep(departurePause)
		if err := c.writeThrough(writer); err != nil {
			return nil, err
		}
	}
	for i := range pops {
		pops[i].End = time.Since(c.load.origin)
	}
	return pops, nil
}

// startWaiting sends a worker's pop. It usually gives the node time to block the worker, and
// sometimes returns at once, so that the close may arrive together with the command.
func (c *client) startWaiting(worker, writer *plainConn, command string) error {
	if a, b := worker.RemoteAddr().String(), writer.RemoteAddr().String(); a != b {
		return fmt.Errorf("the route has changed from %s to %s", b, a)
	}
	if err := worker.send(command); err != nil || c.rnd.IntN(4) == 0 {
		return err
	}
	if err := c.writeThrough(writer); err != nil {
		return err
	}
	reply, err := worker.readLine(time.Millisecond)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("%s did not block: %s", command, reply))
}

// writeThrough completes one write, to a key that is not in the history.
func (c *client) writeThrough(conn *plainConn) error {
	return conn.expectOK("SET " + c.load.o.Prefix + "departures 1")
}
