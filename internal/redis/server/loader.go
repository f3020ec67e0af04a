package server

import "repld/internal/redis/commands"

// Loader writes with the commands of this server what comes from another one.
func (s *Server) Loader() *commands.Loader { return commands.NewLoader(&s.home) }
