package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
)

func (a *app) eventsCmd() *cobra.Command {
	var follow bool
	var limit int
	var kinds []string
	var dir string
	cmd := &cobra.Command{
		Use: "events", Short: "Show a node's event journal",
		Long: `Show the events of one node: role changes, epochs, sync set changes, alarms, refusals, repairs,
operator actions, destructive commands of clients, hooks, starts and stops. Each node has its own
journal, which is limited in size and keeps the newest events across restarts. -o json prints one
object per line, and -o yaml one document per event.

Use --dir to read the files of a stopped node. The exit code is 0, 1 if the node is unreachable, or
6 if some lines are damaged (the other lines are still shown).`,
		Example: "  replctl events\n  replctl events --follow --kind alarm,alarm-cleared,role\n  replctl events --kind audit --limit 0 -o json\n  replctl events --dir /var/lib/repld/events",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit < 0 {
				return usageError("--limit %d is negative", limit)
			}
			show := func(e events.Event) error {
				if len(kinds) > 0 && !slices.Contains(kinds, string(e.Kind)) {
					return nil
				}
				return a.showEvent(e)
			}
			if dir != "" {
				return readJournal(dir, limit, kinds, show)
			}
			return a.withClient(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				q := admin.EventsRequest{Limit: limit, Follow: follow}
				if len(kinds) > 0 && limit > 0 {
					// The limit applies after filtering by kind, which the node cannot do.
					all, err := collectEvents(ctx, c, admin.EventsRequest{})
					if err != nil {
						return err
					}
					if len(all) > 0 {
						q.Since = all[len(all)-1].Seq
					}
					if err := eachEvent(newestEvents(all, limit, kinds), show); err != nil || !follow {
						return err
					}
					q.Limit = 0 // the limit does not apply to new events
				}
				return c.Events(ctx, q, show)
			})
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep showing new events until interrupted")
	cmd.Flags().IntVar(&limit, "limit", 100, "the newest `n` events; commands displace at most half; 0: all")
	cmd.Flags().StringSliceVar(&kinds, "kind", nil, "only events of these `kinds`, which docs/reference/events.md lists")
	cmd.Flags().StringVar(&dir, "dir", "", "read the journal from this `directory` (DATA/events) instead of a running node")
	return cmd
}

func readJournal(dir string, limit int, kinds []string, show func(events.Event) error) error {
	all, damaged, err := events.Read(vfs.Default, dir)
	if err != nil {
		return err
	}
	if err := eachEvent(newestEvents(all, limit, kinds), show); err != nil {
		return err
	}
	if damaged > 0 {
		return &exitCodeError{code: exitDifference, err: fmt.Errorf("%s of the journal cannot be read", plural.Count(uint64(damaged), "damaged line"))}
	}
	return nil
}

func collectEvents(ctx context.Context, c *admin.Client, q admin.EventsRequest) (all []events.Event, err error) {
	err = c.Events(ctx, q, func(e events.Event) error {
		all = append(all, e)
		return nil
	})
	return all, err
}

// newestEvents applies [events.Newest] to the events of the given kinds, or to all if kinds is
// empty.
func newestEvents(all []events.Event, limit int, kinds []string) []events.Event {
	if len(kinds) > 0 {
		all = slices.DeleteFunc(all, func(e events.Event) bool { return !slices.Contains(kinds, string(e.Kind)) })
	}
	return events.Newest(all, limit)
}

func eachEvent(all []events.Event, show func(events.Event) error) error {
	for _, e := range all {
		if err := show(e); err != nil {
			return err
		}
	}
	return nil
}

// showEvent prints one event without buffering, because the next one may not arrive for a long
// time.
func (a *app) showEvent(e events.Event) error {
	if a.format == formatTable {
		_, err := fmt.Fprintf(a.out, "%s  %6d  %-13s  %s%s\n", e.Time.UTC().Format("2006-01-02 15:04:05.000"), e.Seq, e.Kind, e.Msg, attrsText(e.Attrs))
		return err
	}
	return a.emitLine(e)
}

// attrsText is " name=value …" in the order of the names.
func attrsText(attrs map[string]any) string {
	names := make([]string, 0, len(attrs))
	for name := range attrs {
		names = append(names, name)
	}
	slices.Sort(names)
	var b strings.Builder
	for _, name := range names {
		v := fmt.Sprint(attrs[name])
		if f, ok := attrs[name].(float64); ok && f == float64(int64(f)) {
			v = fmt.Sprintf("%.0f", f)
		}
		if v == "" || strings.ContainsAny(v, " \"=") || strings.ContainsFunc(v, unicode.IsControl) {
			v = strconv.Quote(v)
		}
		fmt.Fprintf(&b, "  %s=%s", name, v)
	}
	return b.String()
}

func (a *app) historyCmd() *cobra.Command {
	return &cobra.Command{
		Use: "history", Short: "Show the failover history: each epoch's active, start, reason and data loss",
		Long: `Show the epochs found in the logs, epoch files and journals of all reachable nodes. An epoch without
a START was granted but has no record in any log: the promotion did not complete, or it is older
than the log. A note lists the unreachable nodes.

FROM is the last record before the epoch. LOST is the range of records that an operator or the
policy allowed to be discarded. TOOK is the time from the start of the promotion until clients were
accepted. The exit code is 0, or 1 if the node is unreachable.`,
		Example: "  replctl history\n  replctl history -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var all []admin.Epoch
			err := a.withClient(cmd.Context(), func(ctx context.Context, c *admin.Client) (err error) {
				all, err = admin.EpochHistory.Call(ctx, c, admin.Scope{})
				return err
			})
			if err != nil {
				return err
			}
			return a.emit(all, func(w io.Writer) { historyTable(w, all) })
		},
	}
}

func historyTable(w io.Writer, all []admin.Epoch) {
	if len(all) == 0 {
		fmt.Fprintln(w, "no node has been active yet, according to the reachable nodes")
		return
	}
	rows := make([][]string, 0, len(all))
	for _, e := range all {
		row := []string{fmt.Sprint(e.Epoch), dashIfEmpty(e.Holder), "-", "-", "-", "-", "-", "-", dashIfEmpty(e.Reason)}
		if e.Restored {
			row[8] = "restored"
		}
		if !e.Time.IsZero() {
			row[2] = e.Time.UTC().Format(time.RFC3339)
		}
		if e.Start > 0 {
			row[3], row[4] = fmt.Sprint(e.From.LSN), fmt.Sprint(e.Start)
		}
		if e.Source == "log" {
			row[5] = fmt.Sprint(e.Records)
		}
		if e.LostTo > 0 {
			row[6] = fmt.Sprintf("%d-%d", e.LostFrom, e.LostTo)
		} else if e.LostFrom > 0 {
			row[6] = fmt.Sprintf("%d-?", e.LostFrom)
		}
		if e.Millis > 0 {
			row[7] = fmt.Sprintf("%.0f ms", e.Millis)
		}
		rows = append(rows, row)
	}
	writeTable(w, []string{">EPOCH", "ACTIVE", "SINCE", ">FROM", ">START", ">RECORDS", ">LOST", ">TOOK", "REASON"}, rows)
	if unreachable := all[0].Unreachable; len(unreachable) > 0 {
		fmt.Fprintf(w, "note: no answer from %s: epochs may be missing\n", strings.Join(unreachable, ", "))
	}
}
