package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"

	"golang.org/x/sync/errgroup"
)

// jsonClients is the number of connections of bench -documents. Each has its own key.
const jsonClients = 16

// jsonSizes are the numbers of items in a document, and the requests of a client in each round.
var jsonSizes = []struct{ items, requests int }{{10, 100}, {1000, 4}, {10_000, 1}}

// jsonCost is the cost of one command at one size.
type jsonCost struct {
	Command      string
	Bytes        int                // of the document
	Microseconds map[string]float64 // of processor time, by system
	WrittenKiB   map[string]float64 // to the log and to the tables
}

// jsonDocument returns a document with so many objects of five members.
func jsonDocument(items int) string {
	list := make([]string, items)
	for i := range list {
		list[i] = fmt.Sprintf(`{"id":%d,"name":"item %016x","count":%d,"active":true,"tags":["red","large","sale"]}`,
			100_000+i, uint64(i)*0x9e3779b97f4a7c15, i%100)
	}
	return `{"items":[` + strings.Join(list, ",") + "]}"
}

// documentsRun runs bench -documents. Kvrocks does not sync its writes, and repld does.
func documentsRun(ctx context.Context, o options) error {
	var servers []*commandServer
	for _, id := range o.systems {
		s := &commandServer{deployment: &deployment{}, id: id}
		defer func() { s.stop() }()
		err := s.start(ctx, o)
		if err == nil && s.cluster != nil {
			err = s.send(ctx, o, "CONFIG SET json-enabled yes", 0, 1)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", id, err)
		}
		servers = append(servers, s)
	}
	var costs []jsonCost
	for _, size := range jsonSizes {
		document, path := jsonDocument(size.items), fmt.Sprintf("$.items[%d].count", size.items/2)
		for _, row := range []struct {
			name    string
			command []string // without the key
		}{
			{"JSON.SET $", []string{"JSON.SET", "$", document}},
			{"JSON.GET", []string{"JSON.GET"}},
			{"JSON.GET path", []string{"JSON.GET", path}},
			{"JSON.NUMINCRBY", []string{"JSON.NUMINCRBY", path, "7"}},
		} {
			cost := jsonCost{row.name, len(document), map[string]float64{}, map[string]float64{}}
			if err := cost.measure(ctx, o, servers, row.command, size.requests); err != nil {
				return fmt.Errorf("%s: %w", row.name, err)
			}
			costs = append(costs, cost)
		}
	}
	return cmp.Or(printJSONCosts(os.Stdout, o.systems, costs), writeJSON(o.json, costs))
}

// measure sets the means per request of each server. The servers take turns, and their counters
// also run in between, so that flushes and compactions count.
func (c jsonCost) measure(ctx context.Context, o options, servers []*commandServer, command []string, requests int) error {
	total := float64(o.rounds * requests * jsonClients)
	addCounters := func(sign float64) error {
		for _, s := range servers {
			now, err := s.processorTime()
			if err != nil {
				return err
			}
			c.Microseconds[s.id] += sign * now.Seconds() * 1e6 / total
			c.WrittenKiB[s.id] += sign * float64(writtenBy(s.all[0].PID())) / 1024 / total
		}
		return nil
	}
	for round := range 1 + o.rounds {
		for _, s := range servers {
			if err := cmp.Or(ctx.Err(), s.sendJSON(command, requests)); err != nil {
				return fmt.Errorf("%s: %w", s.id, err)
			}
		}
		if round == 0 { // it warms up
			if err := addCounters(-1); err != nil {
				return err
			}
		}
	}
	return addCounters(1)
}

// sendJSON has each client send a command for its key n times, without pipelining.
func (s *commandServer) sendJSON(command []string, n int) error {
	var clients errgroup.Group
	for i := range jsonClients {
		clients.Go(func() error {
			return withPipeline(s.socket, func(p *pipeline) (err error) {
				p.r = bufio.NewReaderSize(p.Conn, 2<<20) // holds a whole reply
				for sent := 0; sent < n && err == nil; sent++ {
					p.command(command[0], len(command)).numbered("doc:", i).words(command[1:]...).required()
					err = p.flush()
				}
				return err
			})
		})
	}
	return clients.Wait()
}

func printJSONCosts(out io.Writer, systems []string, costs []jsonCost) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "command\tbytes\t%s µs\tKiB written\tratio of times\t\n", strings.Join(systems, " µs\tKiB written\t"))
	for _, c := range costs {
		fmt.Fprintf(w, "%s\t%d\t", c.Command, c.Bytes)
		for _, id := range systems {
			fmt.Fprintf(w, "%.0f\t%.1f\t", c.Microseconds[id], c.WrittenKiB[id])
		}
		fmt.Fprintf(w, "%.3f\t\n", c.Microseconds[systems[0]]/c.Microseconds[systems[len(systems)-1]])
	}
	return w.Flush()
}
