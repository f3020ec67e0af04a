package psyncserver

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

const moduleProbeTimeout = 2 * time.Second

// checkModules refuses a replica that lacks one of the modules. It would drop its data and exit at
// the first value in the RDB file.
//
// The protocol has no way to ask, so this connects to the port that the replica has announced, on
// the host that it comes from. A replica that gives no answer there is accepted.
func (w ReplConf) checkModules(ctx context.Context, modules []*commands.Module) error {
	host, _, _ := net.SplitHostPort(w.Addr)
	if net.ParseIP(host) == nil || w.Port == "" || w.RDBOnly {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, moduleProbeTimeout)
	defer cancel()
	addr := net.JoinHostPort(host, w.Port)
	for _, m := range modules {
		if lacksCommand(ctx, addr, m.Commands()[0].Name) {
			// After this code, Redis keeps its data and tries again.
			return resp.Errorf("NOMASTERLINK", "The replica %s lacks the module %s: load it there, or run CONFIG SET %s no here",
				addr, m.Name, m.Param)
		}
	}
	return nil
}

// lacksCommand sends a command without its key, which has no effect. Redis reports an unknown
// command even before a login.
func lacksCommand(ctx context.Context, addr, name string) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	fmt.Fprintf(conn, "%s\r\n", name)
	reply, _ := bufio.NewReader(conn).ReadSlice('\n') // an error is no answer
	return strings.HasPrefix(string(reply), "-ERR unknown command")
}
