package server

import (
	"fmt"

	"repld/internal/redis/resp"
)

// Configure gives numeric parameters of CONFIG another value, as the settings of the node have them now. All are set, or none.
func (s *Server) Configure(values map[string]int64) error {
	s.config.mu.Lock()
	defer s.config.mu.Unlock()
	for name, v := range values {
		if _, _, problem := s.config.params[name].parse(resp.FormatInt(v)); problem != "" {
			return fmt.Errorf("%s %d: %s", name, v, problem)
		}
	}
	for name, v := range values {
		s.config.mu.values[name] = resp.FormatInt(v)
		s.config.params[name].apply(s, v)
	}
	return nil
}
