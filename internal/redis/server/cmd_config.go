package server

import (
	"math"
	"strconv"
	"time"

	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
	"repld/internal/redis/datatypes"
	"repld/internal/redis/params"
	"repld/internal/redis/tracking"
)

// serverParams returns the CONFIG parameters that affect or describe this server.
func (s *Server) serverParams() map[string]params.Param {
	o, busy := &s.opts, params.IntParam(defaultBusyAfterMillis, 0, math.MaxInt64/1000000, s.setBusyAfter)
	clusterEnabled := "no"
	if o.Cluster != nil {
		clusterEnabled = "yes"
	}
	all := map[string]params.Param{
		"cluster-enabled": params.ReadOnlyParam(clusterEnabled),
		"maxclients":      params.IntParam(int64(o.MaxClients), 1, 1<<32-1, s.setMaxClients),
		"timeout":         params.IntParam(int64(o.IdleTimeout/time.Second), 0, 1<<31-1, func(v int64) { s.conns.SetIdleTimeout(time.Duration(v) * time.Second) }),
		"slowlog-log-slower-than": params.IntParam(o.SlowlogThreshold.Microseconds(), -1, math.MaxInt64/1000, func(v int64) {
			s.slowlog.Threshold.Store(v * int64(time.Microsecond))
		}),
		"slowlog-max-len":         params.IntParam(int64(o.SlowlogEntries), 0, 1<<20, func(v int64) { s.slowlog.SetMaxLen(int(v)) }),
		"acllog-max-len":          params.IntParam(acl.DefaultLogLen, 0, 1<<16, s.aclLog.SetMaxLen),
		"tracking-table-max-keys": params.IntParam(tracking.DefaultLimit, 0, math.MaxInt64, func(v int64) { s.tracking.SetLimit(int(v)) }),
		"notify-keyspace-events":  params.KeyspaceEventsParam(s.events.SetClasses),
		"lua-time-limit":          busy,
		"busy-reply-threshold":    busy,
		"proto-max-bulk-len":      params.ReadOnlyParam(strconv.Itoa(o.Limits.MaxBulk)),
	}
	if o.Cluster != nil {
		all["cluster-require-full-coverage"] = params.ReadOnlyParam("no")
	}
	for _, m := range datatypes.Modules() {
		all[m.Param] = params.GroupSwitchParam()
	}
	for name, value := range o.Directives {
		all[name] = params.ReadOnlyParam(value)
	}
	if o.Saves != nil {
		all["save"] = scheduleParam(o.Saves)
		all["appendonly"] = params.BoolParam(o.Saves.Status().AppendOnly, o.Saves.SetAppendOnly)
		all["aof-use-rdb-preamble"] = params.BoolParam(o.Saves.Preamble(), o.Saves.SetPreamble)
		// Redis' procedure for a backup of the AOF sets this to 0 while it copies the files.
		all["auto-aof-rewrite-percentage"] = params.IntParam(100, 0, math.MaxInt32, func(v int64) {
			o.Saves.SetCopying(v == 0)
		})
	}
	return all
}

// ReloadClientLimits applies those of Options.MaxClients and Options.IdleTimeout that differ from
// the last configured values. The others keep what CONFIG SET has given them. Calls must not
// overlap.
func (s *Server) ReloadClientLimits(maxClients int, idle time.Duration) error {
	if maxClients != s.configured.maxClients {
		if err := s.config.Configure("maxclients", strconv.Itoa(maxClients)); err != nil {
			return err
		}
		s.configured.maxClients = maxClients
	}
	if idle != s.configured.idle {
		if err := s.config.Configure("timeout", strconv.Itoa(int(idle/time.Second))); err != nil {
			return err
		}
		s.conns.SetIdleTimeout(idle) // the parameter has only whole seconds
		s.configured.idle = idle
	}
	return nil
}

// SetScriptLimit changes Options.ScriptLimit at run time.
func (s *Server) SetScriptLimit(d time.Duration) { s.shared.Scripts.SetTimeLimit(d) }

func cmdConfigGet(c *call) error {
	current, err := c.sizeLimitParams()
	if err != nil {
		return err
	}
	maxClients, _ := c.s.srv.ClientLimit()
	current["maxclients"] = strconv.FormatInt(maxClients, 10)
	return c.s.srv.config.Get(&c.Call, current)
}

func cmdConfigSet(c *call) error {
	if value, adds := c.addedEvents(); adds {
		return c.addEvents(value)
	}
	current, err := c.sizeLimitParams()
	if err != nil {
		return err
	}
	err = c.s.srv.config.Set(&c.Call, current, c.replicateSetting)
	// A transaction must not wait, because it keeps all others from writing.
	if saver := c.s.srv.opts.Saves; saver != nil && !c.InExec {
		saver.AwaitAppendOnly(c.s.end.Context())
	}
	return err
}

func (c *call) sizeLimitParams() (params.Current, error) {
	if err := c.s.requireStatus(); err != nil {
		return nil, err
	}
	limit, policy := c.groupStatus().MaxMemory(c.DB)
	return params.Current{
		"maxmemory":        strconv.FormatInt(limit, 10),
		"maxmemory-policy": string(policy),
	}, nil
}

func cmdConfigResetStat(c *call) error {
	s := c.s.srv
	s.stats.Reset(c.groupStatus())
	s.shared.Hits.Reset()
	s.shared.Misses.Reset()
	s.replicas.Syncs.Store(0)
	s.aclLog.ResetDenied()
	s.shared.Table.Each(func(cmd *commands.Command) { cmd.Stats.Reset() })
	c.W.OK()
	return nil
}

func cmdConfigRewrite(c *call) error {
	if c.s.srv.opts.Saves != nil {
		return c.Fail("ERR repld does not rewrite redis.conf: to keep a change, add its directive " +
			"to that file or to the arguments")
	}
	return c.Fail("ERR The server is running without a config file that it can rewrite: to keep a " +
		"change, set it in repld.yml and run replctl reload")
}
