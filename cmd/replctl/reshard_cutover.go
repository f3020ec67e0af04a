package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"repld/internal/reshard/cutover"
	"repld/internal/reshard/protocol"
)

func (r reshardCommands) cutOverCmd() *cobra.Command {
	var o cutover.Options
	var yes bool
	cmd := &cobra.Command{
		Use: "cut-over", Short: "Seal the old cluster, open the new one, and redirect the clients",
		Long: `Compare the health, logins and limits of both clusters, and name each difference. At a terminal, the
command then asks whether to continue. A script is refused only if data could be lost.

Check the copy, unless replctl reshard check has recently passed. Until here, Ctrl-C stops the
cut-over and keeps the copy.

Then seal the old cluster, which holds its clients. Once the new cluster has every write, it opens,
and the old one redirects cluster clients to it. Other clients get an error that names the new
cluster. Writers need not stop.

If the new cluster is not complete within --max-pause, the old one serves again, the copy continues,
and the exit code is 1. After a cut-over, abort is no longer possible.`,
		Example: "  replctl reshard cut-over\n  replctl reshard cut-over --max-pause 500ms -o json",
		Args:    cobra.NoArgs,
		PreRunE: func(*cobra.Command, []string) error {
			if o.MaxPause <= 0 {
				return usageError("--max-pause %v is not positive", o.MaxPause)
			}
			return nil
		},
		RunE: r.run(func(ctx context.Context, c *reshardClient) error {
			o.Control = c.control
			o.Accept = func(found []protocol.Difference) error {
				writeDifferences(r.app.err, found)
				switch {
				case yes:
					return nil
				case isTerminal(r.app.in) && isTerminal(r.app.terminal):
					return r.askToCutOver(ctx)
				}
				return cutover.RefuseRisks(found)
			}
			s, err := cutover.Run(ctx, o)
			return r.emitOutcome(s, err, cutOverText)
		}),
	}
	f := cmd.Flags()
	f.DurationVar(&o.MaxPause, "max-pause", 2*time.Second,
		"give the attempt up if the old cluster has been sealed for so long")
	f.DurationVar(&o.MaxCheckAge, "max-check-age", time.Hour,
		"use a check that has passed within this time; 0 always checks again")
	f.BoolVar(&yes, "yes", false, "accept all differences between the clusters")
	return cmd
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func (r reshardCommands) askToCutOver(ctx context.Context) error {
	fmt.Fprintln(r.app.err, "type yes to cut over despite these differences:")
	answer := make(chan string, 1)
	go func() { // Ctrl-C does not end the read
		line, _ := bufio.NewReader(r.app.in).ReadString('\n') // an error is no consent
		answer <- strings.TrimSpace(line)
	}()
	select {
	case line := <-answer:
		if line == "yes" {
			return nil
		}
	case <-ctx.Done():
	}
	return usageError("not confirmed, nothing was changed")
}

func cutOverText(s protocol.Status) string {
	text := "cut-over complete"
	if s.PauseSeconds > 0 {
		text += fmt.Sprintf(" after a pause of %v", seconds(s.PauseSeconds).Round(time.Millisecond))
	}
	return text + ": " + phaseText(s)
}
