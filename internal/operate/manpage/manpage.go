// Package manpage generates a program's man page and reference from the help texts of its commands.
package manpage

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Command returns a hidden subcommand that prints the man page of root.
func Command(root *cobra.Command) *cobra.Command {
	return &cobra.Command{Use: "man", Short: "Print the manual page", Hidden: true, Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error {
		return Write(cmd.OutOrStdout(), root)
	}}
}

// Write writes the man page of a program and all its subcommands, for section 8 (system
// administration).
func Write(w io.Writer, root *cobra.Command) error {
	var b strings.Builder
	fmt.Fprintf(&b, ".TH %s 8 \"\" \"repld %s\"\n.SH NAME\n%s \\- %s\n", strings.ToUpper(root.Name()), escapeRoff(root.Version), root.Name(), escapeRoff(root.Short))
	fmt.Fprintf(&b, ".SH SYNOPSIS\n.nf\n%s\n.fi\n", escapeRoff(root.UseLine()))
	writeDescription(&b, ".SH DESCRIPTION", root)
	writeFlags(&b, ".SH OPTIONS", root.PersistentFlags())
	writeFlags(&b, ".SH SETTINGS", root.LocalNonPersistentFlags())
	fmt.Fprint(&b, ".SH COMMANDS\n")
	eachCommand(root, func(cmd *cobra.Command) {
		fmt.Fprintf(&b, ".SS %s\n", escapeRoff(usageLine(cmd)))
		writeDescription(&b, "", cmd)
		writeFlags(&b, ".PP", cmd.LocalFlags())
	})
	_, err := io.WriteString(w, b.String())
	return err
}

// eachCommand calls fn for the commands below parent that users see, depth first.
func eachCommand(parent *cobra.Command, fn func(*cobra.Command)) {
	for _, cmd := range parent.Commands() {
		if cmd.IsAvailableCommand() && cmd.Name() != "completion" {
			fn(cmd)
			eachCommand(cmd, fn)
		}
	}
}

func usageLine(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.UseLine(), cmd.Root().Name()+" ")
}

// eachFlag calls fn with each flag that users see and its argument, and its usage and default.
func eachFlag(set *pflag.FlagSet, fn func(name, usage string)) {
	set.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" || f.Name == "version" {
			return
		}
		argument, usage := pflag.UnquoteUsage(f)
		if !slices.Contains([]string{"", "false", "[]", "0", "0s"}, f.DefValue) {
			usage += " (default " + f.DefValue + ")"
		}
		fn(strings.TrimSpace("--"+f.Name+" "+argument), usage)
	})
}

func writeDescription(b *strings.Builder, head string, cmd *cobra.Command) {
	long := cmd.Long
	if long == "" {
		long = cmd.Short + "."
	}
	if head != "" {
		fmt.Fprintln(b, head)
	}
	fmt.Fprintf(b, ".nf\n%s\n.fi\n", escapeRoff(long))
	if cmd.Example != "" {
		fmt.Fprintf(b, ".PP\n.nf\n%s\n.fi\n", escapeRoff(cmd.Example))
	}
}

func writeFlags(b *strings.Builder, head string, set *pflag.FlagSet) {
	eachFlag(set, func(name, usage string) {
		if head != "" {
			fmt.Fprintln(b, head)
			head = ""
		}
		fmt.Fprintf(b, ".TP\n.B %s\n%s\n", escapeRoff(name), escapeRoff(usage))
	})
}

// escapeRoff escapes s so that roff does not interpret it.
func escapeRoff(s string) string {
	s = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(strings.TrimRight(s, "\n"))
	lines := strings.Split(s, "\n")
	for i, l := range lines {
		if strings.HasPrefix(l, ".") || strings.HasPrefix(l, "'") {
			lines[i] = `\&` + l
		}
	}
	return strings.Join(lines, "\n")
}
