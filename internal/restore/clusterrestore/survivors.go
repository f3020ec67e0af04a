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

// checkStopped requires that each machine refuses connections to its peer port. One that does not
// answer may be serving behind a firewall. Only a former one can be given up, because the first
// start needs all members.
func (o Options) checkStopped(ctx context.Context) error {
	running, absent := probe(ctx, o.Members)
	survivors, silent := probe(ctx, o.Former)
	running = append(running, survivors...)
	silent = slices.DeleteFunc(silent, func(name string) bool { return slices.Contains(o.GiveUp, name) })
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case len(running) > 0:
		return admin.RefusedErrorf("nothing was restored, because repld runs on %s; run "+
			"systemctl stop repld there. If the restored cluster already serves, start this node with "+
			"an empty data directory and the ACL file of another one", strings.Join(running, ", "))
	case len(absent) > 0:
		return admin.RefusedErrorf("nothing was restored, because there is no answer from %s, and "+
			"the cluster needs all its machines; start them and open their peer ports, or write "+
			"folders for other machines with replctl init --from", strings.Join(absent, ", "))
	case len(silent) > 0:
		return admin.RefusedErrorf("nothing was restored, because there is no answer from %s, where "+
			"the cluster may still serve; make sure that it never does again, and lose the writes "+
			"that it has not archived with --give-up %s",
			strings.Join(silent, ", "), strings.Join(slices.Concat(o.GiveUp, silent), ","))
	}
	return nil
}

// probe returns the machines that accept a connection, and those that neither accept nor refuse it.
func probe(ctx context.Context, addrs map[string]string) (running, silent []string) {
	names := slices.Sorted(maps.Keys(addrs))
	results := make([]error, len(names))
	var dials sync.WaitGroup
	for i, name := range names {
		dials.Go(func() { results[i] = dial(ctx, addrs[name]) })
	}
	dials.Wait()
	for i, err := range results {
		if err == nil {
			running = append(running, names[i])
		} else if !errors.Is(err, syscall.ECONNREFUSED) {
			silent = append(silent, names[i])
		}
	}
	return running, silent
}

func dial(ctx context.Context, addr string) error {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", addr)
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err
}
