package survivors

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"repld/internal/archive"
	"repld/internal/restore/rules"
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
	addrs, complete := s.others(listed)
	// A host name need not be unique. Otherwise, if all writers take part, an earlier restore has
	// dealt with the former ones.
	byName := len(listed) == 1 && listed[0].Addr == "" && s.formerHasWriters(own)
	if !complete || len(addrs) > 0 || byName {
		addrs = slices.AppendSeq(addrs, maps.Values(s.Former))
	}
	proven := complete && !slices.ContainsFunc(listed, s.mayBeNamesake)
	t.Unknown = end.LSN > 0 && !proven && !s.formerHasWriters(own)
	slices.Sort(addrs)
	addrs = slices.DeleteFunc(slices.Compact(addrs), s.isMember)
	for i, liveness := range Probe(ctx, addrs) {
		host, _, _ := net.SplitHostPort(addrs[i]) // a malformed one is shown whole
		t.Others = append(t.Others, rules.Writer{Host: cmp.Or(host, addrs[i]), Liveness: liveness})
	}
	return t, context.Cause(ctx)
}

// formerHasWriters reports whether the former nodes can stand for the writers of an archive. After
// an earlier restore, they may be those from before it.
func (s Search) formerHasWriters(own *archive.Archive) bool {
	others := slices.DeleteFunc(slices.Collect(maps.Values(s.Former)), s.isMember)
	return len(others) > 0 && own.Generation() == 1
}

func (s Search) isMember(addr string) bool { return slices.Contains(s.Members, addr) }

// mayBeNamesake reports whether a writer has the host name of a member. That may have named another
// machine, as in a second set of containers.
func (s Search) mayBeNamesake(m archive.Machine) bool {
	host, _, err := net.SplitHostPort(m.Addr)
	return err == nil && !m.Witness && s.isMember(m.Addr) && net.ParseIP(host) == nil
}

// others returns the addresses of the listed data nodes that are not members, and whether that
// accounts for all writers.
func (s Search) others(listed []archive.Machine) (addrs []string, complete bool) {
	complete = len(listed) > 0
	for _, m := range listed {
		switch {
		case m.Witness:
		case m.Addr == "":
			host, _ := os.Hostname() // without it, the operator is asked
			complete = complete && m.Host == host+":"+s.Dir
		case !s.isMember(m.Addr):
			addrs = append(addrs, m.Addr)
		}
	}
	return addrs, complete
}
