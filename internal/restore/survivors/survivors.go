package survivors

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"repld/internal/archive"
	"repld/internal/group/restore/rules"
	"repld/wal"
)

const dialTimeout = 3 * time.Second

// Probe connects to each address, and sends nothing.
func Probe(ctx context.Context, addrs []string) []rules.Liveness {
	results := make([]rules.Liveness, len(addrs))
	var dials sync.WaitGroup
	for i, addr := range addrs {
		dials.Go(func() { results[i] = probe(ctx, addr) })
	}
	dials.Wait()
	return results
}

func probe(ctx context.Context, addr string) rules.Liveness {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", addr)
	switch {
	case err == nil:
		_ = conn.Close() // nothing was sent
		return rules.Running
	case errors.Is(err, syscall.ECONNREFUSED):
		return rules.Stopped
	}
	return rules.Silent
}

// Search describes the machines of a restore.
type Search struct {
	Members []string          // their peer addresses
	Dir     string            // the local data directory, which identifies a node without peers
	Former  map[string]string // see [admin.RestoreCommand]
}

// Writers finds the other data nodes that may write the group's own archive, which is nil if there
// is none.
func (s Search) Writers(ctx context.Context, own *archive.Archive) (t rules.Takeover, err error) {
	var listed []archive.Machine
	var end wal.Position
	if own != nil {
		listed, _ = own.Machines(ctx) // without the list, the operator is asked
		if end, err = own.Latest(ctx); err != nil {
			return t, err
		}
	}
	hostname, _ := os.Hostname() // without it, the operator is asked
	addrs, known := s.account(listed, hostname)
	t.Unknown = end.LSN > 0 && !known
	for i, liveness := range Probe(ctx, addrs) {
		host, _, _ := net.SplitHostPort(addrs[i]) // a malformed one is shown whole
		t.Others = append(t.Others, rules.Writer{Host: cmp.Or(host, addrs[i]), Liveness: liveness})
	}
	return t, context.Cause(ctx)
}
