package psyncserver

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"repld/internal/redis/resp"
)

const moduleProbeTimeout = 2 * time.Second

// checkModules refuses a replica that lacks one of the modules. It would drop its data and exit at
// the first value in the RDB file.
//
// The protocol has no way to ask, so this connects to the port that the replica has announced, on
// the host that it comes from. A replica that does not tell is accepted with a warning, since a
// full sync replaces its data in any case.
func (h *Hub) checkModules(ctx context.Context, w ReplConf) error {
	host, _, _ := net.SplitHostPort(w.Addr)
	if net.ParseIP(host) == nil || w.Port == "" || w.RDBOnly {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, moduleProbeTimeout)
	defer cancel()
	addr := net.JoinHostPort(host, w.Port)
	for _, m := range h.Modules() {
		reply := probeCommand(ctx, addr, m.Commands()[0].Name)
		if strings.HasPrefix(reply, "-ERR unknown command") {
			// After this code, Redis keeps its data and tries again.
			return resp.Errorf("NOMASTERLINK", "The replica %s lacks the module %s: load it there, or run CONFIG SET %s no here",
				addr, m.Name, m.Param)
		}
		if !strings.HasPrefix(reply, "-ERR wrong number") {
			h.LogLimiter.Log(host, "Redis replica does not say whether it has a module; if it exits, load the module there",
				slog.String("replica", addr), slog.String("module", m.Name))
		}
	}
	return nil
}

// probeCommand sends a command without its key, which has no effect, and returns the reply. Redis
// checks the name and the arguments before the login, but Valkey does not.
func probeCommand(ctx context.Context, addr, name string) string {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return ""
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	fmt.Fprintf(conn, "%s\r\n", name)
	reply, _ := bufio.NewReader(conn).ReadSlice('\n') // an error is no answer
	return string(reply)
}
