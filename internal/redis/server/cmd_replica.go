package server

import (
	"net"

	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/psyncserver"
	"repld/internal/redis/rdbconv"
)

// replicaCommands returns the commands with which a Redis server replicates from this node, or its
// Sentinel makes this node take over.
func replicaCommands() []*commands.Command {
	const admin = commands.Admin | commands.NoScript
	const sync = admin | commands.NoAsync | commands.NoMulti | commands.Blocking | commands.Unbatched
	const of = admin | commands.NoAsync | commands.Stale
	return commands.WithDocGroup("server", []*commands.Command{
		{Name: "replconf", Arity: -1, Flags: admin | commands.Loading | commands.Stale | commands.AllowBusy, Since: "3.0.0", Doc: "Configures the replication stream of a Redis replica.", Do: withSession(cmdReplconf)},
		{Name: "psync", Arity: -3, Flags: sync, Since: "2.8.0", Doc: "Sends a Redis replica the whole state, then its changes.", Do: withSession(cmdSync)},
		{Name: "sync", Arity: 1, Flags: sync, Since: "1.0.0", Doc: "Like PSYNC, without offsets.", Do: withSession(cmdSync)},
		{Name: "replicaof", Arity: 3, Flags: of, Since: "5.0.0", Doc: "NO ONE does nothing on the active, but cuts over an import that was started with --sentinel. Only replctl import can set a source.", Do: withSession(cmdReplicaOf)},
		{Name: "slaveof", Arity: 3, Flags: of, Since: "1.0.0", Doc: "Same as REPLICAOF.", Do: withSession(cmdReplicaOf)},
	})
}

// Loader returns a loader that writes imported data by using this server's commands.
func (s *Server) Loader() *rdbconv.Loader { return rdbconv.NewLoader(&s.shared) }

// Replicas returns the hub of the Redis servers that replicate from this node.
func (s *Server) Replicas() *psyncserver.Hub { return &s.replicas }

func cmdReplconf(c *call) error { return c.s.replConf.Configure(&c.Call) }

func cmdSync(c *call) error {
	s := c.s
	switch {
	case s.identity.user != nil && !s.identity.user.MayReadAll():
		return c.Fail("NOPERM a replica receives all keys, so its user needs %R~*")
	case s.hijack == nil || s.AcceptsPush():
		return c.Fail("ERR a replica needs a dedicated connection")
	case len(c.Args) > 3:
		return c.Fail("ERR PSYNC FAILOVER is not supported: see replctl import --cut-over")
	}
	if err := s.confirmation.admit(); err != nil {
		return err
	}
	s.replConf.Addr, s.replConf.PSync = s.info.Addr, c.Cmd.Name == "psync"
	fromActive := c.exportsFromActive()
	s.replConf.FromActive = fromActive && s.replConf.RDBOnly && s.replConf.EOFMark
	if fromActive && !s.replConf.FromActive && !s.replConf.PSync && !c.groupStatus().ReadsAllowed {
		return c.Fail("MASTERDOWN This node is a standby that serves no reads. " +
			"Connect to the active, or use redis-cli 6.2 or later.")
	}
	s.info.Replica.Store(true)
	defer s.info.Replica.Store(false)
	conn := leasedConn{s.hijack(), &s.identity}
	err := s.srv.replicas.Serve(s.end.Context(), conn, s.replConf, func() {
		s.audit.report(describeSync(c.Cmd, s.replConf))
	})
	if err == nil {
		s.end.Record(ending.Quit)
	}
	return err
}

// exportsFromActive reports whether the RDB file for this client has to come from another node. A
// client that has chosen a lagged standby does not want current data.
func (c *call) exportsFromActive() bool {
	switch status := c.groupStatus(); {
	case status.Role == backend.RoleActive:
		return false
	case c.s.fwd.mode == forwardAsActive:
		return true
	default:
		return !status.ReadsAllowed && (status.Mode != "lagged" || c.s.fwd.enabled())
	}
}

// sentinelUpstream returns the source of a live import whose Sentinels may trigger the cut-over.
func (s *Server) sentinelUpstream() (up backend.Upstream, ok bool) {
	if i, ok := s.opts.Backend.(backend.Importer); ok {
		return i.SentinelUpstream()
	}
	return up, false
}

// isWritableActive reports whether this node is the active, and no other server has its writes.
func (s *Server) isWritableActive() bool {
	if i, ok := s.opts.Backend.(backend.Importer); ok && i.Migrating() {
		return false
	}
	return s.opts.Backend.Status().Role == backend.RoleActive
}

// cmdReplicaOf implements REPLICAOF. It never makes the node connect anywhere and never changes the
// active; only the operator may do that.
func cmdReplicaOf(c *call) error {
	up, watched := c.s.srv.sentinelUpstream()
	switch noOne := c.ArgIs(1, "no") && c.ArgIs(2, "one"); {
	case noOne && watched:
		c.s.srv.opts.Backend.(backend.Importer).BeginCutOver()
	case noOne && c.s.srv.isWritableActive(): // nothing to do, as on a Redis master
	case noOne:
		return c.Fail("ERR only an operator can choose which node accepts writes: see replctl promote and replctl import --cut-over")
	case !watched || up.Addr != net.JoinHostPort(string(c.Args[1]), string(c.Args[2])):
		return c.Fail("ERR only an operator can set the replication source: use replctl import redis://HOST:PORT")
	}
	c.W.OK()
	return nil
}
