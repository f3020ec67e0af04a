package manpage

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Markdown returns a page that lists all commands of a program with their flags. It explains
// the flags in shared once, and only names them under each command that has them.
func Markdown(root *cobra.Command, shared *pflag.FlagSet) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s\n\n`%[1]s COMMAND --help` and `man %[1]s` also explain each command, with examples.\n", root.Name())
	fmt.Fprint(&b, "These flags apply to all:\n\n")
	writeFlagList(&b, "", root.PersistentFlags(), nil)
	fmt.Fprint(&b, "\nThese apply to the commands that name them:\n\n")
	writeFlagList(&b, "", shared, nil)
	explained := map[string]string{}
	eachFlag(shared, func(name, usage string) { explained[name] = usage })
	fmt.Fprint(&b, "\n## Commands\n\n")
	eachCommand(root, func(cmd *cobra.Command) {
		if cmd.HasAvailableSubCommands() && !cmd.HasAvailableLocalFlags() {
			return
		}
		fmt.Fprintf(&b, "- **`%s`**: %s.\n", strings.TrimSuffix(usageLine(cmd), " [flags]"), cmd.Short)
		writeFlagList(&b, "  ", cmd.LocalFlags(), explained)
	})
	return b.String()
}

// writeFlagList writes one item for each flag, and a last one for all whose usage is in explained.
func writeFlagList(b *strings.Builder, indent string, set *pflag.FlagSet, explained map[string]string) {
	var named []string
	eachFlag(set, func(name, usage string) {
		if explained[name] == usage {
			named = append(named, "`"+name+"`")
			return
		}
		fmt.Fprintf(b, "%s- `%s`: %s\n", indent, name, strings.NewReplacer("*", `\*`, "<", `\<`).Replace(usage))
	})
	if len(named) > 0 {
		fmt.Fprintf(b, "%s- %s\n", indent, strings.Join(named, ", "))
	}
}
