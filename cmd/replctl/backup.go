package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/archive"
	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

const archiveHelp = `Select the archive with --config or --socket, or with --from and --of (and --key-file).
Credentials are read from the environment, or from the file repld.env beside the node's
configuration: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for S3, and AZURE_STORAGE_KEY or
AZURE_STORAGE_SAS_TOKEN for Azure.`

const noArchiveMessage = "no archive specified: use --config or --socket of a node with archive.url, or --from URL and --of CLUSTER"

// archiveFlags selects an archive.
type archiveFlags struct {
	url, cluster, group, keyFile string
	generation                   uint
}

func (f *archiveFlags) register(cmd *cobra.Command) {
	p := cmd.Flags()
	p.StringVar(&f.url, "from", "", "archive `URL`: "+archive.URLForms+" (default: archive.url of the local node)")
	p.StringVar(&f.cluster, "of", "", "`cluster` that wrote the archive (default: that of the local node)")
	p.StringVar(&f.keyFile, "key-file", "", "key `file` of an encrypted archive (default: archive.key_file of the local node)")
	p.UintVar(&f.generation, "generation", 0, "if a group has been restored under its own name, the `number` of its history in the archive, from 1 (default: the one that served at --to-time, or the newest)")
}

func (f *archiveFlags) options() archive.Options {
	return archive.Options{URL: f.url, KeyFile: f.keyFile, Cluster: f.cluster, Group: f.group, Generation: int(f.generation)}
}

// usesNodeArchive reports whether the local node supplies the unset flags. Complete flags must work
// after the cluster is lost, so they never depend on a node.
func (a *app) usesNodeArchive(f *archiveFlags) bool {
	return a.config != "" || a.socket != "" && (f.url == "" || f.cluster == "")
}

// fillArchiveFlags takes the values of unset flags from the local node. It returns the name of that
// node, or "" if none was used.
func (a *app) fillArchiveFlags(ctx context.Context, f *archiveFlags) (node string, err error) {
	var l admin.Locations
	if a.usesNodeArchive(f) {
		all, err := a.locations(ctx)
		if err != nil {
			return "", err
		}
		if hasOnlyDefaultGroup(all) {
			l = all[0] // the archive may hold other groups than the node
		} else if l, err = selectGroup(all, a.group); err != nil {
			return "", err
		}
	}
	f.group = cmp.Or(a.group, f.group, l.Group, config.DefaultGroup)
	f.cluster = cmp.Or(f.cluster, l.Cluster)
	if f.url == "" {
		f.url, f.keyFile = l.ArchiveURL, cmp.Or(f.keyFile, l.ArchiveKeyFile)
	}
	if f.url == "" || f.cluster == "" {
		return "", usageError(noArchiveMessage)
	}
	return l.Node, nil
}

func (a *app) openArchive(ctx context.Context, f *archiveFlags) (*archive.Archive, error) {
	if _, err := a.fillArchiveFlags(ctx, f); err != nil {
		return nil, err
	}
	ar, err := archive.Open(ctx, f.options())
	if !errors.Is(err, archive.ErrNotFound) || a.group != "" || f.group != config.DefaultGroup {
		return ar, err
	}
	needed := new(groupNeededError)
	// If that fails too, the first error says enough.
	found, _ := archive.Find(ctx, f.url, f.cluster)
	for _, l := range found {
		needed.groups = append(needed.groups, l.Group)
	}
	if len(found) == 0 || slices.Contains(needed.groups, config.DefaultGroup) {
		return nil, err
	}
	return nil, needed
}

func (a *app) backupCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "backup", Short: "Create, list, check and expire backups",
		Long: "A backup is a copy of the state in an archive outside the cluster. The nodes also archive the log\ncontinuously. Together, they allow point-in-time recovery.\n\n" + archiveHelp,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.backupCreateCmd(), a.backupListCmd(), a.backupCheckCmd(), a.backupExpireCmd(), a.backupProtectCmd(), a.backupKeygenCmd())
	cmd.AddCommand(a.backupGenerationsCmd(), a.backupDeleteCmd())
	return cmd
}

func (a *app) backupCreateCmd() *cobra.Command {
	var req admin.BackupRequest
	var digest bool
	cmd := &cobra.Command{
		Use: "create [NODE]", Short: "Back up a node's state to its archive without stopping writes",
		Long: `Copy a checkpoint of the state of NODE (default: the local node) to its archive. Choose a standby to
keep the load off the active. Files already in the archive are not uploaded again, so you can resume
an interrupted backup by repeating the command. In a sharded cluster, all groups are backed up in
turn, unless --group selects one.

Without --digest, the node checks the rows of a large backup after the command has ended. The backup
can be restored at once, but has no digest and does not count for expiry until then.`,
		Example: "  replctl backup create b --note 'before the release'",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				req.Node = args[0]
			}
			if !cmd.Flags().Changed("digest") {
				digest = a.format != formatTable
			}
			req.NoDigest = !digest
			return a.forEachShard(cmd.Context(), req.Node, func(ctx context.Context, c *admin.Client) error {
				out, err := admin.Backup.Call(ctx, c, req, a.showProgress)
				if err != nil {
					return err
				}
				return a.emit(out, func(w io.Writer) {
					rows := "digest " + out.Digest.String()
					if out.Unchecked {
						rows = "which the node now checks; replctl backup list then shows the digest"
					}
					fmt.Fprintf(w, "backup %s of %s at LSN %d (epoch %d): %d files, %s, of which %s were sent, in %.1f s\n  %s, %s\n",
						out.ID, out.Node, out.Position.LSN, out.Position.Epoch,
						out.Files, bytesize.Format(out.Bytes), bytesize.Format(out.Sent), out.Seconds,
						plural.Count(out.Keys, "key"), rows)
				})
			})
		},
	}
	cmd.Flags().BoolVar(&digest, "digest", false, "wait for the check of all rows, and print their digest (default: only with JSON or YAML output)")
	cmd.Flags().StringVar(&req.Note, "note", "",
		"label to identify the backup; with "+archive.NoteScheduled+", archive.retain applies to it")
	cmd.Flags().BoolVar(&req.Protect, "protect", false, "keep the backup, and the log after it, until replctl backup protect --remove")
	cmd.Flags().BoolVar(&req.AllowDataLoss, "allow-data-loss", false,
		"make restores follow this node, although it lacks archived records or a sound copy, or the archive is gone")
	return cmd
}

func (a *app) backupListCmd() *cobra.Command {
	f := &archiveFlags{}
	cmd := &cobra.Command{
		Use: "list", Short: "List the backups", Long: "List the backups in log order.\n\n" + archiveHelp, Args: cobra.NoArgs,
		Example: "  replctl backup list\n  replctl backup list --from file:///backup/repld --of shop",
		RunE: func(cmd *cobra.Command, _ []string) error {
			ar, err := a.openArchive(cmd.Context(), f)
			if err != nil {
				return err
			}
			all, bad := ar.Backups(cmd.Context())
			notes, err := ar.Notes(cmd.Context())
			bad = cmp.Or(bad, err)
			objects, err := ar.DamagedObjects(cmd.Context(), notes)
			bad = cmp.Or(bad, err)
			var listed []listedBackup
			for _, b := range all {
				damaged := b.IsRejected() || slices.ContainsFunc(b.Files, func(f archive.File) bool {
					return objects[f.Object]
				})
				listed = append(listed, listedBackup{b, notes.Protected[b.ID], damaged})
			}
			err = a.emit(listed, func(w io.Writer) {
				rows := [][]string{}
				for _, b := range listed {
					rows = append(rows, []string{b.ID, b.Created.Format(time.RFC3339), b.Node, fmt.Sprint(b.Position.Epoch), fmt.Sprint(b.Position.LSN), fmt.Sprint(b.Keys), bytesize.Format(b.TotalSize()), bytesize.Format(b.Sent),
						b.digestText(), b.noteText()})
				}
				writeTable(w, []string{"ID", "CREATED", "NODE", ">EPOCH", ">LSN", ">KEYS", ">BYTES", ">SENT", "DIGEST", "NOTE"}, rows)
			})
			if len(listed) == 0 && bad == nil && a.format == formatTable {
				fmt.Fprintln(a.err, "no backups in this generation of the archive; replctl backup "+
					"check shows what can be restored, and replctl backup create takes one")
			}
			return errors.Join(err, withDamageCode(bad))
		},
	}
	f.register(cmd)
	return cmd
}

// listedBackup is a row of backup list.
type listedBackup struct {
	archive.Backup
	Protected bool `json:"protected,omitempty"`
	Damaged   bool `json:"damaged,omitempty"` // as found by the last check
}

func (b listedBackup) digestText() string {
	switch {
	case b.Unchecked:
		return "unchecked"
	case b.IsRejected():
		return "-"
	}
	return b.Digest.String()
}

func (b listedBackup) noteText() string {
	text := b.Note
	if b.Protected {
		text += " (protected)"
	}
	if b.Damaged {
		text += " (damaged)"
	}
	return strings.TrimSpace(text)
}

func (a *app) backupProtectCmd() *cobra.Command {
	f := &archiveFlags{}
	remove := false
	cmd := &cobra.Command{
		Use: "protect ID", Short: "Keep a backup from expiring",
		Long: "Keep a backup, and all log after it, from archive.retain and backup expire. A lifecycle rule of the\n" +
			"store still removes it.\n\n" + archiveHelp,
		Example: "  replctl backup protect 3f9c0a1b77de\n  replctl backup protect 3f9c0a1b77de --remove",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ar, err := a.openArchive(cmd.Context(), f)
			if err != nil {
				return err
			}
			err = ar.SetProtected(cmd.Context(), args[0], !remove)
			a.reportArchiveAction(cmd.Context(), f, admin.Action{
				Verb: admin.BackupProtect, Request: args[0], Result: fmt.Sprint("protected: ", !remove),
			}, err)
			if err != nil {
				return err
			}
			return a.emit(map[string]any{"id": args[0], "protected": !remove}, func(w io.Writer) {
				if remove {
					fmt.Fprintf(w, "backup %s can expire\n", args[0])
				} else {
					fmt.Fprintf(w, "backup %s and the log after it do not expire\n", args[0])
				}
			})
		},
	}
	f.register(cmd)
	cmd.Flags().BoolVar(&remove, "remove", false, "let the backup expire again")
	return cmd
}

func (a *app) backupExpireCmd() *cobra.Command {
	f := &archiveFlags{}
	var p archive.RetentionPolicy
	var before string
	cmd := &cobra.Command{
		Use: "expire", Short: "Delete old backups and the data that only they need",
		Long: "Delete backups beyond --keep that are older than --older-than, objects that no backup refers to,\nand archived log from before the oldest remaining backup.\n" +
			"The newest backup of the current history is read back first; if that fails, nothing is removed.\n\n" + archiveHelp,
		Example: "  replctl backup expire --keep 7 --plan\n  replctl backup expire --keep 7 --older-than 720h",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if before != "" && cmd.Flags().Changed("keep") {
				return usageError("give either --before or --keep")
			}
			if p.Keep < 1 {
				return usageError("--keep %d: must be at least 1", p.Keep)
			}
			ar, err := a.openArchive(cmd.Context(), f)
			if err != nil {
				return err
			}
			if before != "" {
				if p, err = ar.PolicyBefore(cmd.Context(), p, before); err != nil {
					return withDamageCode(err)
				}
			}
			p.Progress = a.archiveProgress()
			out, err := ar.Expire(cmd.Context(), p)
			if !p.Plan {
				request := fmt.Sprint("--keep ", p.Keep)
				if before != "" {
					request = "--before " + before
				}
				a.reportArchiveAction(cmd.Context(), f, admin.Action{
					Verb: admin.BackupExpire, Request: fmt.Sprint(request, " --older-than ", p.Age),
					Result: fmt.Sprintf("%d kept; removed: %s, %s, %s", out.Kept, plural.Count(len(out.Backups), "backup"),
						plural.Count(out.Objects, "object"), plural.Count(out.Chunks, "log chunk")),
				}, err)
			}
			if err != nil {
				return withDamageCode(err)
			}
			return a.emit(out, func(w io.Writer) {
				verb := "removed"
				if p.Plan {
					verb = "would be removed"
				}
				fmt.Fprintf(w, "%s kept; %s: %s, %s, %s, %s\n",
					plural.Count(out.Kept, "backup"), verb,
					plural.Count(len(out.Backups), "backup"), plural.Count(out.Objects, "object"),
					plural.Count(out.Chunks, "log chunk"), bytesize.Format(out.Bytes))
				if before != "" && out.Chunks > 0 {
					fmt.Fprintln(w, "WARNING: without that log, earlier quarantined writes cannot be salvaged, "+
						"and a log-shipping standby that has not read it must start again")
				}
				if !out.SalvageUntil.IsZero() {
					fmt.Fprintf(w, "the log is kept until %s, for a salvage after the last restore or rollback; "+
						"to remove it now, add --keep-for-salvage 0\n", out.SalvageUntil.Format(time.RFC3339))
				}
				for _, id := range out.Unproven {
					fmt.Fprintf(w, "backup %s does not count, because its rows have not passed their check; "+
						"replctl backup create --digest takes one that counts at once\n", id)
				}
				for _, name := range out.Damaged {
					fmt.Fprintf(w, "WARNING: the manifest %s is damaged; it expires once it is older than every backup that is kept\n", name)
				}
				if out.Left != "" {
					fmt.Fprintf(w, "interrupted uploads may still use space: %s\n", out.Left)
				}
			})
		},
	}
	f.register(cmd)
	cmd.Flags().IntVar(&p.Keep, "keep", 7, "`number` of newest backups to keep")
	cmd.Flags().StringVar(&before, "before", "", "instead of --keep, delete all that precedes the backup with this `ID`")
	cmd.Flags().DurationVar(&p.Age, "older-than", 0, "delete only backups older than this")
	cmd.Flags().DurationVar(&p.Grace, "grace", 24*time.Hour, "keep unreferenced objects for this long, because a backup may be in progress")
	cmd.Flags().DurationVar(&p.Salvage, "keep-for-salvage", archive.DefaultSalvage,
		"keep all log for this long after a restore or rollback, because replctl salvage reads it")
	cmd.Flags().BoolVar(&p.Plan, "plan", false, "dry run: show what would be deleted")
	return cmd
}

// withDamageCode attaches exitDifference to an error that reports a damaged archive.
func withDamageCode(err error) error {
	if errors.Is(err, archive.ErrDamaged) {
		return &exitCodeError{code: exitDifference, err: err}
	}
	return err
}
