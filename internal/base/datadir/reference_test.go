package datadir

import (
	"fmt"
	"testing"

	"repld/test/support/generated"
)

const referenceIntroduction = `# The data directory

Sockets are in the data directory too, unless they are configured elsewhere. A number such as R3
names the [rule](../architecture.md#rules) that an entry upholds.

| If an entry is damaged | Meaning |
|---|---|
| refused | The group does not serve, and the error names the remedy. |
| repaired | The node [repairs it](../operating/repair.md) from its log or a peer, or else does not serve. |
| ignored | The group serves. |
| in force | It has its effect, whatever it contains. |

[Offline verification](../operating/verify.md) reports the first two kinds. An entry that is stored
twice survives damage to one copy. An entry that cannot be read never counts as absent.

A [restore](../operating/backup-and-restore.md) moves aside all that it does not keep, including
files that are not listed here. The restored copy has its own version of what is rebuilt.
A [purge](../operating/erase.md) lists the copies that it does not erase, each with its remedy.
`

func TestDirectoryReference(t *testing.T) {
	text := referenceIntroduction
	for level, title := range []string{
		OfNode:   "`DATA` and `DATA/group-NAME`",
		OfGroup:  "`groups/NAME`",
		OfShards: "`DATA` in a sharded cluster, or after a restore",
	} {
		text += "\n## " + title + "\n\n"
		text += "| Entry | Purpose | Encoding | If damaged | In a restore | In a purge |\n|---|---|---|---|---|---|\n"
		for _, e := range Entries {
			if e.Level == Level(level) {
				text += fmt.Sprintf("| `%s` | %s | %s | %s | %s | %s |\n",
					e.Pattern, e.Purpose, e.Encoding, e.Damage, e.Restore, e.Purge)
			}
		}
	}
	generated.Check(t, "../../../docs/reference/data-directory.md", text)
}
