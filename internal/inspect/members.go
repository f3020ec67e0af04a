package inspect

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
)

// ReadMembers returns the data nodes and the number of voters of the group in dir. Without a
// membership record, these are the configured data nodes and 0. A start reports a damaged record.
func ReadMembers(dir string, configured []string) (data []string, voters int) {
	var roster failover.Roster
	for _, name := range configured {
		roster = append(roster, failover.Peer{Name: name})
	}
	record, err := failover.ReadMembers(vfs.Default, dir)
	if err != nil {
		record = new(failover.Members)
	}
	return record.KnownData(roster), len(record.Voters)
}
