package server

import (
	"sync"
	"sync/atomic"

	"repld/internal/redis/commands"
)

// monitors is the set of connections that have run MONITOR. As with subscribers, their unread
// output is bounded, and one that falls too far behind is disconnected.
type monitors struct {
	count atomic.Int64 // with no monitors, a command costs only one load of this counter
	mu    sync.Mutex
	all   map[*Session]struct{}
}

func cmdMonitor(c *call) error {
	if c.InExec || c.s.pusher == nil {
		return c.Fail("ERR MONITOR is not allowed inside a transaction")
	}
	c.s.monitor()
	c.W.OK()
	return nil
}

func (s *Session) monitor() {
	m := &s.srv.monitors
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, again := m.all[s]; again {
		return
	}
	if m.all == nil {
		m.all = map[*Session]struct{}{}
	}
	s.addPushSource()
	m.all[s] = struct{}{}
	s.info.Monitoring.Store(true)
	m.count.Add(1)
}

func (s *Session) unmonitor() {
	m := &s.srv.monitors
	if !s.info.Monitoring.Load() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.all, s)
	m.count.Add(-1)
	s.info.Monitoring.Store(false)
	s.pushes.removeSource()
}

// feedMonitors sends a command that s has executed to the monitors whose users may see it. As in
// Redis, administrative commands and passwords are not shown.
func (s *Session) feedMonitors(cmd *commands.Command, args [][]byte, db int) {
	m := &s.srv.monitors
	if m.count.Load() == 0 || cmd.Has(commands.Admin|commands.SkipMonitor) && cmd.Group != "scripting" {
		return
	}
	line := s.info.MonitorLine(args, db)
	m.mu.Lock()
	defer m.mu.Unlock()
	for to := range m.all {
		if to.user.MayMonitor(s.srv.shared.Table, s.user, cmd, args) {
			to.pushes.push(line)
		}
	}
}
