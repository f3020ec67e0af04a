package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"repld/internal/base/bytesize"
	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
)

const compactHelp = `Remove all deleted and overwritten data from the state of NODE (default: the local node).

A node frees disk space by itself, once enough of a key range is deleted. Use this command to free
the rest at once. It rewrites the whole state, which takes about half a minute for each GB and
slows down clients. Reads and writes continue, and it is safe to interrupt.

Checkpoints keep their files, and the log its segments, until they are replaced in due course. To
erase deleted data, use replctl purge.`

func (a *app) compactCmd() *cobra.Command {
	return &cobra.Command{
		Use: "compact [NODE]", Short: "Free the disk space of deleted data now", Long: compactHelp,
		Example: "  replctl compact\n  replctl compact b --group orders",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var req admin.CompactRequest
			if len(args) > 0 {
				req.Node = args[0]
			}
			return a.withClient(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				out, err := admin.Compact.Call(ctx, c, req, a.showProgress)
				if err != nil {
					return err
				}
				return a.emit(out, func(w io.Writer) {
					_, _ = fmt.Fprintf(w, "compacted the state of %s from %s to %s\n",
						escape.Line(out.Node), bytesize.Format(out.BytesBefore), bytesize.Format(out.BytesAfter))
				})
			})
		},
	}
}
