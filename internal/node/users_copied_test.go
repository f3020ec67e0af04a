package node

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/restore/builder"
	"repld/test/support/bubble"
	"repld/test/support/groupopts"
	"repld/test/support/testlog"
)

// copyWithUser restores, under another name, a cluster whose user billing has the password real.
func copyWithUser(t *testing.T) Options { return restoreWithUser(t, "") }

// restoreWithUser is like copyWithUser. With a mark in the original, it restores as --keep-users.
func restoreWithUser(t *testing.T, mark string) Options {
	l := testlog.New(t, time.Now())
	l.Add(time.Now(), func(x *kv.Txn) error {
		if mark != "" {
			requireNoError(t, x.StoreSetting(rules.CopiedUsersSetting, mark))
		}
		return x.StoreUser("billing", "on #"+hashOf("real")+" "+allRights)
	})
	o := Options{Options: groupopts.New("staging", "a", "/copy")}
	o.FS = vfs.NewMem()
	o.WAL.SegmentSize = 256 << 10
	withUsers("a", &o)
	_, err := builder.Run(t.Context(), builder.Options{
		Archive: l.Archive(t.TempDir(), l.Frames...), Of: "shop",
		FS: o.FS, Cluster: o.Cluster, Node: o.Name, Dir: o.Dir, InPlace: mark != "",
	})
	requireNoError(t, err)
	return o
}

// runAlone starts a single node, expects the reply after each command, and stops it a second later.
func runAlone(t *testing.T, o Options, steps ...[2]string) {
	t.Helper()
	n, err := Open(o)
	requireNoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	defer func() {
		cancel()
		requireNoError(t, <-ended)
	}()
	until(t, func() error {
		if !n.active() {
			return fmt.Errorf("the node is not active: %v", n.alarmList())
		}
		return nil
	})
	c := (&testNode{Node: n, t: t}).connect()
	for _, step := range steps {
		c.expect(step[0], step[1])
	}
	time.Sleep(time.Second)
}

func TestCopyRemovesUsersOfOriginal(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		keeps := copyWithUser(t)
		removes := keeps
		removes.RemoveCopiedUsers = true
		ignores := keeps
		ignores.Client.ReplicatedUsers = false
		runAlone(t, ignores)
		runAlone(t, removes, [2]string{"AUTH billing real", "-WRONGPASS"})
		runAlone(t, keeps, [2]string{"AUTH billing real", "-WRONGPASS"})
	})
}

func TestCopyKeepsItsOwnUsers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := copyWithUser(t)
		o.RemoveCopiedUsers = true
		runAlone(t, o, [2]string{"ACL SETUSER billing on >own", "+OK"})
		runAlone(t, o, [2]string{"AUTH billing real", "-WRONGPASS"},
			[2]string{"AUTH billing own", "+OK"})
	})
}

func TestCopyNeverRemovesUsersThatItHasAdmitted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := copyWithUser(t)
		runAlone(t, o)
		o.RemoveCopiedUsers = true
		runAlone(t, o, [2]string{"AUTH billing real", "+OK"})
	})
}

func TestCopyIgnoresMarkOfAnotherCluster(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := restoreWithUser(t, "shop")
		o.RemoveCopiedUsers = true
		for range 2 { // with the mark, and after it
			runAlone(t, o, [2]string{"AUTH billing real", "+OK"})
		}
	})
}
