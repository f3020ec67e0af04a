package clusterrestore

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"repld/internal/operate/admin"
)

const dialTimeout = 3 * time.Second

// checkStopped requires that each machine refuses connections to its peer port, or is given up. A
// machine that does not answer may be serving behind a firewall.
func checkStopped(ctx context.Context, machines map[string]string, giveUp []string) error {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(machines)), func(name string) bool {
		return slices.Contains(giveUp, name)
	})
	results := make([]error, len(names))
	var dials sync.WaitGroup
	for i, name := range names {
		dials.Go(func() { results[i] = dial(ctx, machines[name]) })
	}
	dials.Wait()
	var running, silent []string
	for i, err := range results {
		if err == nil {
			running = append(running, names[i])
		} else if !errors.Is(err, syscall.ECONNREFUSED) {
			silent = append(silent, names[i])
		}
	}
	switch {
	case running != nil:
		return admin.RefusedErrorf("nothing was restored, because repld runs on %s; run "+
			"systemctl stop repld there. If the cluster is already restored, start this node with "+
			"an empty data directory and the ACL file of another one", strings.Join(running, ", "))
	case silent != nil && ctx.Err() == nil:
		return admin.RefusedErrorf("nothing was restored, because there is no answer from %s, where "+
			"the cluster may still serve; make sure that it never does again, and lose the writes "+
			"that it has not archived with --give-up %s",
			strings.Join(silent, ", "), strings.Join(slices.Concat(giveUp, silent), ","))
	}
	return context.Cause(ctx)
}

func dial(ctx context.Context, addr string) error {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", addr)
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err
}
