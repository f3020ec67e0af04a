package server

import (
	"errors"
	"net"

	"repld/internal/kv"
	"repld/internal/redis/info"
)

func cmdInfo(c *call) error {
	s := c.s.srv
	return info.WriteReply(&c.Call, info.Sources{
		Version: s.opts.RedisVersion, Started: s.started, Port: s.port(), MaxClients: s.maxClients.Load(), Status: c.groupStatus(), SentinelUpstream: s.sentinelUpstream,
		Stats: s.Stats, Counters: &s.stats, Messages: &s.messages, Tracking: &s.tracking, Replicas: &s.replicas, TTLStats: &s.ttlStats,
	})
}

func cmdMemoryStats(c *call) error {
	return info.WriteMemoryStats(&c.Call, int64(c.groupStatus().DiskBytes))
}

func cmdRole(c *call) error { return info.WriteRoleReply(c.W, c.groupStatus()) }

func cmdSlowlogGet(c *call) error   { return c.s.srv.slowlog.Get(&c.Call, c.s.user.MaySeeSlowlogArgs) }
func cmdSlowlogLen(c *call) error   { return c.s.srv.slowlog.Len(&c.Call) }
func cmdSlowlogReset(c *call) error { return c.s.srv.slowlog.Reset(&c.Call) }

// port returns the TCP port for clients, or 0 if there is no TCP listener.
func (s *Server) port() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l, asActive := range s.mu.listeners {
		if at, ok := l.Addr().(*net.TCPAddr); ok && !asActive {
			return at.Port
		}
	}
	return 0
}

// countExpiring counts the keys with a TTL for keyspace.TTLStats. It stops when the server closes
// or the state is about to be replaced.
func (s *Server) countExpiring() (all [kv.Databases]kv.ExpiryStats, err error) {
	source := s.replicas.Source
	if source == nil {
		return all, nil
	}
	v, err := source.UnexpiredView()
	if err != nil {
		return all, err
	}
	defer v.Close()
	return v.ExpiryStats(func() error {
		still, err := source.UnexpiredView()
		if err != nil {
			return err
		}
		return errors.Join(still.Close(), s.ctx.Err())
	})
}
