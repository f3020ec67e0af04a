package inspect

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.yaml.in/yaml/v3"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/maintenancefile"
	"repld/internal/group/origin"
	"repld/internal/group/restore/rules"
	"repld/internal/group/seenfile"
	"repld/internal/reshard/protocol"
)

// verifyEntries reads the entries of dir whose damage keeps the group from serving, and checks
// that the others are accessible.
func verifyEntries(g *GroupReport, dir string, level datadir.Level) {
	for _, e := range datadir.Entries {
		if e.Level != level {
			continue
		}
		name := strings.Replace(e.Pattern, "*", g.Group, 1)
		path := filepath.Join(dir, name)
		found, err := durable.Exists(vfs.Default, path)
		if found && e.Damage == datadir.Refused {
			err = readEntry(e, path)
		}
		if err != nil {
			g.fault(name, err)
		}
	}
}

// readEntry reads an entry as a start would, but changes nothing.
func readEntry(e datadir.Entry, path string) (err error) {
	files, dir := vfs.Default, filepath.Dir(path)
	switch strings.TrimSuffix(e.Pattern, "*") {
	case datadir.IdentityFile, datadir.Epoch, datadir.Restoring: // they have rows of their own
	case datadir.Invitation:
		err = readInvitation(path)
	case datadir.RestoreRecord:
		_, err = rules.ReadRecord(files, dir)
	case datadir.Members:
		_, err = failover.ReadMembers(files, dir)
	case datadir.Origin:
		err = origin.CheckRecord(files, dir)
	case datadir.KeptUsers:
		_, err = rules.ReadKeptUsers(files, dir)
	case datadir.Seen:
		_, err = seenfile.Read(files, dir)
	case datadir.Token:
		err = readToken(path)
	case datadir.Maintenance:
		err = new(maintenancefile.Maintenance).Open(files, dir)
	case datadir.Moved, datadir.MovedPrefix:
		_, err = protocol.ReadStored(files, path)
	case datadir.SealsPrefix:
		_, err = rules.ReadLedger(files, path)
	default:
		panic("inspect: no reader for " + e.Pattern)
	}
	return err
}

func readToken(dir string) error {
	log := filepath.Join(dir, "raft")
	if found, err := durable.Exists(vfs.Default, log); err != nil {
		return err
	} else if found {
		return raftstore.Check(vfs.Default, log)
	}
	// Opening a store as shared changes nothing.
	_, err := failover.OpenFileStore(failover.FileStoreOptions{Dir: dir, Shared: true})
	return err
}

// readInvitation checks what does not depend on the configuration; repld check-config does the
// rest.
func readInvitation(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var invitation struct{ Peers []struct{ Name string } }
	if yaml.Unmarshal(text, &invitation) != nil || len(invitation.Peers) < 2 {
		return fmt.Errorf("%s is damaged; to fetch it again, remove it and set join", path)
	}
	return nil
}

// verifyHistory reports a copy that a restore has replaced. verifyEntries reports damage.
func verifyHistory(g *GroupReport, home, dir string) {
	record, _ := rules.ReadRecord(vfs.Default, home)
	members, err := failover.ReadMembers(vfs.Default, dir)
	if err == nil && record.State(members.HistoryID()) == rules.Replaced {
		g.fault("restore", errors.New("a restore of the cluster has replaced this data"))
	}
}
