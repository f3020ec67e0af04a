package node

import (
	"context"
	"errors"
	"strconv"

	"repld/internal/operate/admin"
	"repld/internal/redis/server"
)

// hotKeys serves [admin.HotKeys].
func (n *Node) hotKeys(
	ctx context.Context, req admin.HotKeysRequest, _ func(admin.Event),
) (out admin.HotKeysResult, err error) {
	if err := req.Validate(); err != nil {
		return out, err
	}
	counter, err := n.server.CountKeys(ctx, req.Duration)
	if errors.Is(err, server.ErrCountingKeys) {
		return out, admin.RefusedErrorf("another replctl hotkeys is counting on %s: "+
			"repeat the command when that has ended", n.o.Name)
	} else if err != nil {
		return out, err
	}
	top := counter.Top(req.Top)
	out = admin.HotKeysResult{
		Seconds: req.Duration.Seconds(), Accesses: top.Accesses, MaxError: top.MaxError,
	}
	for _, k := range top.Keys {
		quoted := strconv.Quote(k.Name)
		out.Keys = append(out.Keys, admin.HotKey{
			Group: n.o.Group, Node: n.o.Name, Database: k.Database,
			Name: quoted[1 : len(quoted)-1], Truncated: k.Truncated,
			Reads: k.Reads, Writes: k.Writes,
		})
	}
	return out, nil
}
