//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// TestEmbeddedCopiesKeepAnExactCount runs examples/go/embed, built in another module, on the files
// of replctl init. c is a lagged standby.
func TestEmbeddedCopiesKeepAnExactCount(t *testing.T) {
	t.Parallel()
	source, err := filepath.Abs("../..")
	cluster.Must(t, err)
	dir := t.TempDir()
	// For another module, Go compiles all of repld again. The short form only resolves the imports
	// there, and links the packages that the checkout has compiled.
	build := testenv.Size(
		`go list -mod=mod -deps . >imports; go build -C "$source" -o "$PWD" ./examples/go/embed`,
		`go build -mod=mod .`)
	run(t, "env", "--chdir", dir, "source="+source, "sh", "-ec", `
		cp "$source"/examples/go/embed/*.go "$source/go.sum" .
		go mod init example.com/embed
		go mod edit -require repld@v0.0.0 -replace "repld=$source"
		`+build)

	v := &visitors{t: t, addrs: map[string]string{}}
	c := cluster.Initialized(t, harness.Spec{Init: harness.Init{Settings: func(n *harness.Node) harness.Settings {
		v.addrs[n.Name] = cluster.FreeAddr(t)
		n.Repld = filepath.Join(dir, "embed")
		n.Wrapper = []string{"sh", "-c", `exec "$@" --listen "$0"`, v.addrs[n.Name]}
		s := cluster.WithSuspect(cluster.LenientSuspect)(n)
		if n.Name == "c" {
			s["mode"], s["apply_delay"] = "lagged", "1h"
		}
		return s
	}}})
	replctl := func(on *cluster.Node, args ...string) string {
		t.Helper()
		out, err := c.Replctl(t.Context(), append(args, "--config", on.ConfigFile, "--timeout", "2m")...)
		cluster.Must(t, err)
		return out
	}
	lagged := c.Node("c")
	hot := func() (active, standby *cluster.Node) {
		replctl(lagged, "wait", "--nodes")
		c.WaitHealthy()
		if active, _ = c.WaitActive(0, time.Minute); active == lagged {
			replctl(lagged, "switchover", "a")
			active = c.Node("a")
		}
		return active, c.Others(active.Name)[0]
	}

	for range testenv.Size(1, 4) {
		active, _ := hot()
		v.during(active.Kill)
		active.Start()
	}
	hot()
	v.during(func() {
		for _, n := range c.Nodes() {
			n.Kill()
		}
		for _, n := range c.Nodes() {
			n.Start()
		}
	})
	_, standby := hot()
	v.during(func() {
		standby.Stop()
		standby.Wipe()
		standby.Start()
	})

	_, standby = hot()
	v.stopDuringVisit(standby)
	standby.Start()

	// The lagged standby takes over just before a mistake, which deletes the count.
	active, _ := hot()
	cluster.Must(t, active.Redis().Del(t.Context(), "visits").Err())
	replctl(lagged, "promote", "c", "--before", "DEL visits", "--yes")
	v.during(func() { replctl(lagged, "wait", "--nodes") })
	replctl(lagged, "verify")
	cluster.Must(t, harness.StopTogether(c.Cluster.Nodes...))
}

// visitors sends visits to the copies of the example.
type visitors struct {
	t     *testing.T
	addrs map[string]string // by node
	sent  atomic.Int64      // the last id
}

// during sends visits before, during and after fault, and checks that each was counted once.
func (v *visitors) during(fault func()) {
	v.t.Helper()
	ctx, abort := context.WithTimeout(v.t.Context(), 3*time.Minute)
	var all sync.WaitGroup
	defer all.Wait()
	defer abort()
	var last atomic.Int64 // the id at which they stop; 0 until the fault is over
	v.visit(ctx)
	for range 3 {
		all.Go(func() {
			for ctx.Err() == nil && (last.Load() == 0 || v.sent.Load() < last.Load()) {
				v.visit(ctx)
			}
		})
	}
	fault()
	last.Store(v.sent.Load() + 20)
	all.Wait()
	if got := v.request(ctx, http.MethodGet, "/visits"); got != strconv.FormatInt(v.sent.Load(), 10) {
		v.t.Fatalf("the count is %q after %d visits", got, v.sent.Load())
	}
}

// stopDuringVisit sends SIGTERM to a copy while a visit waits for its node, and expects an answer.
func (v *visitors) stopDuringVisit(n *cluster.Node) {
	ctx, url := v.t.Context(), "http://"+v.addrs[n.Name]
	cluster.Must(v.t, n.Redis().Do(ctx, "CLIENT", "PAUSE", 60_000, "WRITE").Err())
	answered := make(chan error, 1)
	go func() {
		_, err := callExample(ctx, http.MethodPut, fmt.Sprint(url, "/visits/", v.sent.Add(1)))
		answered <- err
	}()
	cluster.Until(v.t, time.Minute, func() error {
		if !strings.Contains(n.Redis().Info(ctx, "clients").Val(), "blocked_clients:1") {
			return errors.New("the visit has not reached the node")
		}
		return nil
	})
	cluster.Must(v.t, n.Process().Signal(syscall.SIGTERM))
	cluster.Until(v.t, time.Minute, func() error {
		if _, err := callExample(ctx, http.MethodGet, url); !errors.Is(err, syscall.ECONNREFUSED) {
			return errors.New("the copy still accepts requests")
		}
		return nil
	})
	cluster.Must(v.t, n.Redis().Do(ctx, "CLIENT", "UNPAUSE").Err())
	cluster.Must(v.t, errors.Join(<-answered, n.Process().WaitSuccess(time.Minute)))
}

// visit sends a new visit twice, as a browser may.
func (v *visitors) visit(ctx context.Context) {
	path := fmt.Sprint("/visits/", v.sent.Add(1))
	first := v.request(ctx, http.MethodPut, path)
	if again := v.request(ctx, http.MethodPut, path); again != first && ctx.Err() == nil {
		v.t.Errorf("%s was number %s, and then %s", path, first, again)
	}
	time.Sleep(10 * time.Millisecond) // leaves the machine to other tests
}

// request tries the copies in a random order until one succeeds. It returns "" if ctx ends first.
func (v *visitors) request(ctx context.Context, method, path string) (answer string) {
	_ = harness.Until(ctx, time.Hour, func() (err error) {
		for _, addr := range v.addrs {
			if answer, err = callExample(ctx, method, "http://"+addr+path); err == nil {
				break
			}
		}
		return err
	})
	return answer
}

func callExample(ctx context.Context, method, url string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s (%v)", response.Status, body, err)
	}
	return strings.TrimSpace(string(body)), nil
}
