package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"repld/failover"
	"repld/internal/group"
	"repld/internal/group/archiving"
	"repld/internal/group/healthcheck"
	"repld/internal/group/store"
	"repld/internal/node"
	"repld/internal/operate/config"
	"repld/internal/operate/vip"
	"repld/internal/redis/resp"
	"repld/internal/redis/server"
	"repld/wal"
)

// nodeOptions maps the settings to a node. It opens the token store when one is configured.
func nodeOptions(c *config.Config, logger *slog.Logger) (node.Options, error) {
	o := node.Options{
		Options: group.Options{
			Cluster: c.Cluster, Name: c.Node, Group: c.Group, Own: peerOf(c.Self()), ExplicitPlacement: c.HasNodeList, Joined: len(c.Join) > 0, Dir: c.Data, Version: buildVersion(),
			Mode: group.ApplyMode(c.Mode), ApplyDelay: c.ApplyDelay, StandbyReads: c.Client.StandbyReads,
			Sync:           group.SyncOptions{K: c.Sync.K, Members: c.Sync.Members, Policy: group.SyncPolicy(c.SyncPolicy()), ShrinkAfter: c.Sync.ShrinkAfter},
			Slots:          c.SlotSet(),
			Hooks:          hookOptions(c),
			AdvertisedAddr: c.ClientAddr(),
			Codec:          codecOf(c.WAL.Codec),
			SegmentBytes:   int64(c.WAL.SegmentSize), MemoryTail: int64(c.WAL.MemoryTail), LogBudget: int64(c.WAL.Retain),
			QueueBytes: int(c.Limits.QueueBytes),
			CacheBytes: int64(c.State.Cache), MemTableBytes: int64(c.State.Memtable), MaxRecordRows: c.Limits.WriteRows,
			StallLimit: c.Limits.Stall, CommitTimeout: c.Limits.CommitTimeout,
			DiskReserve: int64(c.Disk.Reserve), ScrubRate: scrubRate(c.Scrub.Rate), ScrubEvery: c.Scrub.Every, SizeLimit: sizeLimit(c),
			Verify:   group.VerifyOptions{Every: zeroAsDisabled(c.Verify.Every), Rate: scrubRate(c.Verify.Rate)},
			Drill:    group.DrillOptions{Every: c.Drill.Every, Command: c.Drill.Command, Timeout: c.Drill.Timeout, RTO: c.Objectives.RTO, RPO: c.Objectives.RPO},
			BulkRate: int64(c.Limits.BulkRate), DigestRate: int64(c.Limits.DigestRate),
			Heartbeat: c.Heartbeat.Interval, Gossip: c.Heartbeat.Epochs, PauseLimit: c.Heartbeat.Pause, QuiesceAfter: zeroAsDisabled(c.Heartbeat.Doze),
			Archive:     archiving.ArchiveOptions{URL: c.Archive.URL, KeyFile: c.Archive.KeyFile, Interval: c.Archive.Interval, Role: c.Archive.Role, Rate: int64(c.Archive.Rate), Seed: c.Archive.Seed, FinishTimeout: c.Stop.Timeout / 2, BackupEvery: c.Archive.BackupEvery, Retain: c.Archive.Retain},
			Checkpoints: store.CheckpointOptions{Every: c.Checkpoints.Every, Count: c.Checkpoints.Count, Age: c.Checkpoints.Age, Bytes: int64(c.Checkpoints.Bytes)},
			Ship:        archiving.ShipOptions{URL: c.Ship.URL, KeyFile: c.Ship.KeyFile, SourceCluster: c.Ship.Of, Backup: c.Ship.Backup, Every: c.Ship.Every, Rate: int64(c.Ship.Rate)},
			Logger:      logger,
		},
		Client:         clientOptions(c),
		Hosts:          hostNames(c),
		Forward:        c.Client.Forward == "on",
		Sentinel:       node.SentinelOptions{Name: c.SentinelName(), Announce: c.SentinelAddr(), Password: server.Secret(c.Sentinel.Password), Failover: c.Sentinel.Failover},
		Invitation:     invitationFunc(c),
		UnsafeSettings: c.SecurityWarnings,
	}
	setFailoverOptions(c, &o)
	if c.Client.AddressFrom != "" {
		o.Resource = vip.NewClient(c.Client.AddressFrom)
	}
	acl, err := loadACL(c)
	if err != nil {
		return o, err
	}
	o.Client.ACL = acl
	for _, p := range c.OtherPeers() {
		o.Peers = append(o.Peers, peerOf(p))
	}
	if len(o.Peers) > 0 {
		o.Listen = func() (net.Listener, error) {
			return new(net.ListenConfig).Listen(context.Background(), "tcp", c.Listen)
		}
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
	store, err := failover.OpenFileStore(failover.FileStoreOptions{Dir: c.Token.Path, Shared: c.Token.Shared, Logger: logger})
	if err != nil {
		return fmt.Errorf("token store %s: %w", c.Token.Path, err)
	}
	o.Token, o.CloseToken = store, store.Close
	return nil
}

// setFailoverOptions maps the heartbeat, failover and probe settings.
func setFailoverOptions(c *config.Config, o *node.Options) {
	f := c.Failover
	o.Failover = group.FailoverOptions{
		Mode: group.FailoverMode(f.Mode), Suspect: c.Heartbeat.Suspect, Lease: f.Lease, StepDown: f.StepDown, Startup: f.Startup, Backoff: f.Backoff,
		Priority: f.Priority, Zone: f.Zone, PreferZone: f.PreferZone, Preferred: f.Preferred, TakeBack: f.TakeBack,
		MaxLoss:    group.MaxLoss{Records: uint64(max(0, f.MaxLossRecords)), Bytes: int64(f.MaxLossBytes), Time: f.MaxLossTime},
		LocalReads: c.Client.Reads == "local", ConfirmedReads: c.Client.Reads == "confirmed",
	}
	if f.Backoff == 0 {
		o.Failover.Backoff = -1 // disabled; 0 would select the default
	}
	o.Probe = healthcheck.Options{
		RESP: c.Probe.RESP, Addr: c.Probe.Addr, Command: c.Probe.Command, HTTP: c.Probe.HTTP,
		Interval: c.Probe.Interval, Timeout: c.Probe.Timeout, Failures: c.Probe.Failures,
	}
	if c.Heartbeat.Listen != "" {
		o.ListenHeartbeat = func() (net.Listener, error) {
			return new(net.ListenConfig).Listen(context.Background(), "tcp", c.Heartbeat.Listen)
		}
	}
}

// scrubRate converts a configured 0, which means unlimited, to the node's -1.
func scrubRate(s config.Size) int64 {
	if s == 0 {
		return -1
	}
	return int64(s)
}

// zeroAsDisabled converts a configured 0, which means disabled, to the node's -1.
func zeroAsDisabled(d time.Duration) time.Duration {
	if d == 0 {
		return -1
	}
	return d
}

func clientOptions(c *config.Config) server.Options {
	return server.Options{
		Events:   c.Client.Events,
		Password: server.Secret(c.Client.Password), SocketMode: c.Client.SocketMode, MaxClients: c.Client.MaxClients, RedisVersion: c.Client.RedisVersion,
		IdleTimeout: c.Client.IdleTimeout, ForwardWait: c.Client.ForwardWait, ScriptLimit: c.Limits.Script, MaxOutputBytes: int(c.Client.OutputLimit), Limits: resp.Limits{MaxBulk: int(c.Client.MaxBulk)},
	}
}

// codecOf converts a configured codec name to a wal.Codec.
func codecOf(name string) wal.Codec {
	switch name {
	case "zstd":
		return wal.CodecZstd
	case "none":
		return wal.CodecNone
	}
	return wal.CodecS2
}
