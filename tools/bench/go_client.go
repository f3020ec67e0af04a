package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"repld/client"
)

// libraryRow is a workload of bench -go-client, in the form of each library.
type libraryRow struct {
	name    string
	callers int
	calls   [2]func(context.Context) error // in the order of the report's systems
}

// goClientRun runs bench -go-client.
func goClientRun(ctx context.Context, o options) error {
	run := &deployment{}
	defer run.stop()
	active, err := run.initialize(ctx, o, o.dir, nil)
	if err != nil {
		return err
	}
	report := comparison{Machine: machineFacts(o), Unit: "µs of the caller", Systems: []string{"client", "go-redis"}}
	overTLS, err := client.FromFolder(run.cluster.UserFolder("app"))
	if err != nil {
		return err
	}
	user, err := run.cluster.User("app")
	if err != nil {
		return err
	}
	secured := overTLS.TLS.Clone()
	secured.ServerName = active.Host
	err = errors.Join(
		compareLibraries(ctx, o, &report, "TLS", overTLS,
			&redis.Options{Addr: active.TCP, TLSConfig: secured, Username: user.Name, Password: user.Password}),
		compareLibraries(ctx, o, &report, "socket",
			client.Options{Addrs: []string{active.Socket}, User: user.Name, Password: user.Password},
			&redis.Options{Network: "unix", Addr: active.Socket, Username: user.Name, Password: user.Password}))
	if err != nil {
		return errors.Join(err, run.exitErrors())
	}
	report.print(os.Stdout)
	return writeJSON(o.json, report)
}

func compareLibraries(
	ctx context.Context, o options, report *comparison, way string, own client.Options, other *redis.Options,
) error {
	ours, err := client.New(own)
	if err != nil {
		return err
	}
	defer ours.Close()
	theirs := redis.NewClient(other)
	defer theirs.Close()
	for _, row := range libraryRows(ours, theirs, string(make([]byte, o.value))) {
		for turn := range 2 * (1 + o.rounds) {
			library := (turn + turn/2) % 2 // the first one alternates
			perCall, err := timeCalls(ctx, o, row.callers, row.calls[library])
			if err != nil {
				return err
			}
			if turn >= 2 { // the first round opens the connections
				report.add(row.name+", "+way, report.Systems[library], perCall)
			}
		}
	}
	return nil
}

func libraryRows(ours *client.Client, theirs *redis.Client, value string) []libraryRow {
	const together = 100
	sets := [2]func(context.Context) error{
		func(ctx context.Context) error { return errorOf(ours.Write(ctx, "SET", "key", value)) },
		func(ctx context.Context) error { return theirs.Set(ctx, "key", value, 0).Err() },
	}
	gets := [2]func(context.Context) error{
		func(ctx context.Context) error { return errorOf(ours.Read(ctx, "GET", "key")) },
		func(ctx context.Context) error { return theirs.Get(ctx, "key").Err() },
	}
	pipelines := [2]func(context.Context) error{
		func(ctx context.Context) error {
			return errorOf(ours.Pipeline(ctx, slices.Repeat([]client.Command{client.Read("GET", "key")}, together)...))
		},
		func(ctx context.Context) error {
			p := theirs.Pipeline()
			for range together {
				p.Get(ctx, "key")
			}
			return errorOf(p.Exec(ctx))
		},
	}
	return []libraryRow{
		{"SET, 16 callers", 16, sets}, {"GET, 16 callers", 16, gets}, {"GET, 1 caller", 1, gets},
		{"100 GETs together", 1, pipelines},
	}
}

func errorOf[T any](_ T, err error) error { return err }

// timeCalls returns the microseconds of processor time that this process spends on a call. The
// calls get a context that can be canceled, as in a server.
func timeCalls(ctx context.Context, o options, callers int, call func(context.Context) error) (float64, error) {
	var calls atomic.Int64
	before, end := selfCPU(), time.Now().Add(time.Duration(o.seconds*float64(time.Second)))
	all, ctx := errgroup.WithContext(ctx)
	for range callers {
		all.Go(func() (err error) {
			for err == nil && time.Now().Before(end) {
				err = call(ctx)
				calls.Add(1)
			}
			return err
		})
	}
	err := all.Wait()
	return (selfCPU() - before) * 1e6 / float64(calls.Load()), err
}
