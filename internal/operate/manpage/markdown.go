package manpage

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Markdown returns a page that lists all commands of a program with their flags.
func Markdown(root *cobra.Command) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s\n\n`%[1]s COMMAND --help` and `man %[1]s` also explain each command, with examples.\n", root.Name())
	fmt.Fprint(&b, "These flags apply to all:\n\n")
	writeFlagList(&b, "", root.PersistentFlags())
	fmt.Fprint(&b, "\n## Commands\n\n")
	eachCommand(root, func(cmd *cobra.Command) {
		if cmd.HasAvailableSubCommands() && !cmd.HasAvailableLocalFlags() {
			return
		}
		fmt.Fprintf(&b, "- **`%s`**: %s.\n", strings.TrimSuffix(usageLine(cmd), " [flags]"), cmd.Short)
		writeFlagList(&b, "  ", cmd.LocalFlags())
	})
	return b.String()
}

func writeFlagList(b *strings.Builder, indent string, set *pflag.FlagSet) {
	eachFlag(set, func(name, usage string) {
		fmt.Fprintf(b, "%s- `%s`: %s\n", indent, name, strings.NewReplacer("*", `\*`, "<", `\<`).Replace(usage))
	})
}
