package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"

	"repld/failover"
	"repld/internal/base/privatefs"
	"repld/internal/group"
	"repld/internal/group/archiving"
	"repld/internal/node"
	"repld/internal/operate/config"
	"repld/internal/operate/setup"
	"repld/internal/operate/vip"
	"repld/internal/redis/resp"
	"repld/internal/redis/server"
)

// nodeOptions maps the settings to a node. It opens the token store when one is configured.
func nodeOptions(c *config.Config, logger *slog.Logger) (node.Options, error) {
	o := node.Options{
		Options: groupOptions(c, logger),
		Client:  clientOptions(c),
		Hosts:   hostNames(c),
		Forward: c.Client.Forward == "on",
		Sentinel: node.SentinelOptions{
			Name:     c.SentinelName(),
			Announce: c.SentinelAddr(),
			Password: server.Secret(c.Sentinel.Password),
			Failover: c.Sentinel.Failover,
		},
		Invitation:     invitationFunc(c),
		UnsafeSettings: c.SecurityWarnings,
		AllGroups:      c.AllGroups,
	}
	o.RemoveCopiedUsers = c.Client.RemoveCopied
	if c.FileDir != "" {
		o.ReshardCredentials = filepath.Join(c.FileDir, setup.ReshardDir)
	}
	if c.Client.AddressFrom != "" {
		o.Resource = vip.NewClient(c.Client.AddressFrom)
	}
	acl, err := loadACL(c)
	if err != nil {
		return o, err
	}
	o.Client.ACL = acl
	if len(o.Peers) > 0 {
		o.Listen = tcpListener(c.Listen)
	}
	if c.Heartbeat.Listen != "" {
		o.ListenHeartbeat = tcpListener(c.Heartbeat.Listen)
	}
	if c.TLS.Enabled() {
		id, err := loadTLSIdentity(c, logger)
		if err != nil {
			return o, err
		}
		o.TLS = id
	}
	err = openTokenStore(c, &o, logger)
	return o, err
}

// groupOptions hands the sections of c to a group. A new setting in one of them needs no line here.
func groupOptions(c *config.Config, logger *slog.Logger) group.Options {
	o := group.DefaultOptions()
	o.Cluster, o.Name, o.Group, o.Dir = c.Cluster, c.Node, c.Group, c.Data
	o.Logger = logger
	o.Own, o.ExplicitPlacement, o.Joined, o.Slots = peerOf(c.Self()), c.HasNodeList, len(c.Join) > 0, c.SlotSet()
	for _, p := range c.OtherPeers() {
		o.Peers = append(o.Peers, peerOf(p))
	}
	o.Reads, o.StandbyReads, o.AdvertisedAddr = c.Client.Reads, c.Client.StandbyReads, c.ClientAddr()
	o.StandbyLease = c.Client.StandbyLease

	o.Apply = c.Apply
	if o.Sync = c.Sync; c.Sync.ShrinkAfter == 0 {
		o.Sync.ShrinkAfter, o.ShrinkOnLoss = c.Limits.DefaultShrinkAfter(), true
	}
	o.Hooks = c.Hooks
	o.WAL.WAL = c.WAL
	o.State.State = c.State
	o.Limits = c.Limits
	o.Evict = c.Evict
	o.Heartbeat = c.Heartbeat
	o.Failover = c.Failover
	o.Probe = c.Probe
	o.Disk = c.Disk
	o.Scrub = c.Scrub
	o.Verify = c.Verify
	o.Objectives = c.Objectives
	o.Drill.Drill = c.Drill
	o.Archive.Archive = c.Archive
	o.Archive.FinishTimeout = min(c.Stop.Timeout/2, archiving.MaxFinishTimeout)
	o.Checkpoints = c.Checkpoints
	o.Ship.Ship = c.Ship
	return o
}

// tcpListener returns a function that listens at addr.
func tcpListener(addr string) func() (net.Listener, error) {
	return func() (net.Listener, error) { return new(net.ListenConfig).Listen(context.Background(), "tcp", addr) }
}

// openTokenStore opens the configured token store, unless the node opens it itself.
func openTokenStore(c *config.Config, o *node.Options, logger *slog.Logger) error {
	if c.Token.Store == config.StoreRaft {
		o.Raft = &group.RaftOptions{Election: c.Token.Election}
		return nil
	}
	if c.Token.Store == config.StoreEtcd {
		return openEtcdStore(c, o, logger)
	}
	if c.Token.Path == "" {
		return nil // the node uses a private file store
	}
	store, err := failover.OpenFileStore(failover.FileStoreOptions{
		FS: privatefs.Default, Dir: c.Token.Path, Shared: c.Token.Shared, Logger: logger,
	})
	if err != nil {
		return fmt.Errorf("token store %s: %w", c.Token.Path, err)
	}
	o.Token, o.CloseToken = store, store.Close
	return nil
}

func clientOptions(c *config.Config) server.Options {
	return server.Options{
		Events:           c.Client.Events,
		Password:         server.Secret(c.Client.Password),
		ReplicatedUsers:  c.Client.ReplicatedUsers,
		SocketMode:       c.Client.SocketMode,
		MaxClients:       c.Client.MaxClients,
		RedisVersion:     c.Client.RedisVersion,
		NoDefaultHistory: !c.Client.DefaultHistory,
		NoDebugSleep:     !c.Client.DebugSleep,
		IdleTimeout:      c.Client.IdleTimeout,
		ForwardWait:      c.Client.ForwardWait,
		ScriptLimit:      c.Limits.Script,
		MaxOutputBytes:   int(c.Client.OutputLimit),
		Limits:           resp.Limits{MaxBulk: int(c.Client.MaxBulk)},
	}
}
