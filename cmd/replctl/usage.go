package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/kv"
	"repld/internal/operate/admin"
)

func (a *app) usageCmd() *cobra.Command {
	var req admin.UsageRequest
	cmd := &cobra.Command{
		Use:   "usage [NODE]",
		Short: "Show what fills the disk, by type, key prefix and key",
		Long: `Measure every key in a snapshot of NODE (default: the local node). The scan takes no lock, and slows
down while the node is busy. Name a standby to keep it off the active's disk. Ctrl-C ends it.

  SIZE      keys, values and indexes before compression, as limits.size counts them
  WITH TTL  the part of SIZE in keys that expire; only these can be evicted
  PREFIX    the start of a key, up to and including its first separator (see --depth)`,
		Example: `  replctl usage
  replctl usage b --prefix cache: --depth 2
  replctl usage --separators ':/' --top 100 -o json`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				req.Node = args[0]
			}
			listsNothing := req.Top == 0 // which a node takes for the default
			if err := req.Normalize(); err != nil {
				return usageError("--%v", err)
			}
			return a.withClient(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				out, err := admin.Usage.Call(ctx, c, req, a.showProgress)
				if err != nil {
					return err
				}
				if listsNothing {
					out = withoutLists(out)
				}
				return a.emit(out, func(w io.Writer) { writeUsage(w, out) })
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&req.Prefix, "prefix", "", "scan only the keys that begin with this `text`, and group them by what follows")
	f.StringVar(&req.Separators, "separators", admin.DefaultUsageSeparators, "`characters` that separate the parts of a key")
	f.IntVar(&req.Depth, "depth", 1, "`number` of parts in a prefix")
	f.IntVar(&req.Top, "top", admin.DefaultUsageTop, "`number` of prefixes and keys to list")
	return cmd
}

// withoutLists returns the result for --top 0.
func withoutLists(u admin.UsageResult) admin.UsageResult {
	u.Prefixes = u.Prefixes[:0]
	u.LargestKeys = u.LargestKeys[:0]
	u.OtherPrefixes = u.Total
	return u
}

func writeUsage(w io.Writer, u admin.UsageResult) {
	_, _ = fmt.Fprintf(w, "%s at LSN %d: %s, %s\n", u.Node, u.LSN, plural.Count(uint64(u.Total.Keys), "key"), bytesize.Format(u.Total.Bytes))
	_, _ = fmt.Fprintf(w, "disk: state %s, log %s, checkpoints %s, free %s\n",
		bytesize.Format(u.Disk.State), bytesize.Format(u.Disk.Log), bytesize.Format(u.Disk.Checkpoints), bytesize.Format(u.Disk.Free))
	if u.SizeLimit != nil {
		_, _ = fmt.Fprintln(w, "size limit:", describeSizeLimit(*u.SizeLimit))
	}
	if u.Total.Keys == 0 {
		return
	}
	var rows [][]string
	addSum := func(s admin.UsageSum, first ...string) {
		rows = append(rows, append(first, fmt.Sprint(s.Keys), bytesize.Format(s.Bytes), formatShare(s.Bytes, u.Total.Bytes), bytesize.Format(s.ExpiringBytes)))
	}
	endTable := func(head ...string) {
		_, _ = fmt.Fprintln(w)
		writeTable(w, head, rows)
		rows = nil
	}

	bySize := func(a, b string) int {
		return cmp.Or(cmp.Compare(u.Types[b].Bytes, u.Types[a].Bytes), cmp.Compare(a, b))
	}
	for _, typ := range slices.SortedFunc(maps.Keys(u.Types), bySize) {
		addSum(*u.Types[typ], typ)
	}
	endTable("TYPE", ">KEYS", ">SIZE", ">SHARE", ">WITH TTL")

	for _, p := range u.Prefixes {
		addSum(p.UsageSum, cmp.Or(p.ShownName(), "(no prefix)"), fmt.Sprint(p.Database), p.Type)
	}
	if u.OtherPrefixes.Keys > 0 {
		addSum(u.OtherPrefixes, "(all others)", "-", "-")
	}
	endTable("PREFIX", ">DB", "TYPE", ">KEYS", ">SIZE", ">SHARE", ">WITH TTL")

	for _, k := range u.LargestKeys {
		rows = append(rows, []string{
			cmp.Or(k.ShownName(), `""`), fmt.Sprint(k.Database), k.Type,
			bytesize.Format(k.Bytes), formatShare(k.Bytes, u.Total.Bytes),
		})
	}
	endTable("LARGEST KEYS", ">DB", "TYPE", ">SIZE", ">SHARE")
}

func formatShare(part, whole int64) string {
	return fmt.Sprintf("%.1f %%", 100*float64(part)/float64(whole))
}

func describeSizeLimit(s admin.SizeLimitStatus) string {
	if s.Counting {
		return fmt.Sprintf("%s, enforced once the data is counted (%s so far)", bytesize.Format(s.Limit), bytesize.Format(s.Used))
	}
	text := fmt.Sprintf("%s of %s used", formatShare(s.Used, s.Limit), bytesize.Format(s.Limit))
	limit := kv.SizeLimit{
		Bytes: s.Limit, Keys: s.EvictKeys, Databases: s.EvictDatabases,
		Policy: kv.EvictionPolicy(s.EvictPolicy),
	}
	switch {
	case !limit.Evicts():
		return text + "; no key is evicted"
	case limit.Policy == kv.AllKeysLRU:
		text += "; evicts the least recently used keys"
	case limit.Policy == kv.VolatileLRU:
		text += "; evicts the least recently used keys with a TTL"
	default:
		text += "; evicts keys with a TTL"
	}
	if len(s.EvictKeys) > 0 {
		text += fmt.Sprintf(" that match %q", s.EvictKeys)
	}
	if len(s.EvictDatabases) > 0 {
		text += fmt.Sprintf(" in databases %v", s.EvictDatabases)
	}
	return text
}
