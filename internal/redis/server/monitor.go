package server

import (
	"sync"
	"sync/atomic"

	"repld/internal/redis/commands"
)

// monitors is the set of connections that have run MONITOR. As with subscribers, their unread
// output is bounded, and one that falls too far behind is disconnected.
type monitors struct {
	// count includes a running [Server.CountKeys]. While it is 0, a command costs only its load.
	count     atomic.Int64
	connected atomic.Bool // all is not empty
	mu        sync.Mutex
	all       map[*Session]struct{}
}

func cmdMonitor(c *call) error {
	if c.InExec || c.s.pushes.open == nil {
		return c.Fail("ERR MONITOR is not allowed inside a transaction")
	}
	c.s.srv.monitors.add(c.s)
	c.W.OK()
	return nil
}

func (m *monitors) add(s *Session) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, again := m.all[s]; again {
		return
	}
	if m.all == nil {
		m.all = map[*Session]struct{}{}
	}
	s.pushes.addSource()
	m.all[s] = struct{}{}
	s.info.Monitoring.Store(true)
	m.connected.Store(true)
	m.count.Add(1)
}

func (m *monitors) remove(s *Session) {
	if !s.info.Monitoring.Load() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.all, s)
	m.connected.Store(len(m.all) > 0)
	m.count.Add(-1)
	s.info.Monitoring.Store(false)
	s.pushes.removeSource()
}

// feed sends a command that s has executed to the monitors whose users may see it. As in
// Redis, administrative commands and passwords are not shown. It also serves [Server.CountKeys].
func (m *monitors) feed(s *Session, cmd *commands.Command, args [][]byte, db int) {
	if m.count.Load() == 0 || cmd.Has(commands.Admin|commands.SkipMonitor) && cmd.Group != "scripting" {
		return
	}
	if counter := s.srv.shared.HotKeys.Load(); counter != nil {
		s.srv.shared.Table.CountKeys(counter, cmd, args, s.call.DB)
		if !m.connected.Load() {
			return
		}
	}
	line := s.info.MonitorLine(args, db)
	m.mu.Lock()
	defer m.mu.Unlock()
	for to := range m.all {
		if to.identity.user.MayMonitor(s.srv.shared.Table, s.identity.user, cmd, args) {
			to.pushes.push(line)
		}
	}
}
