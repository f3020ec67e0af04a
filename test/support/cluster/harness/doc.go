// Package harness runs clusters of repld processes on one machine, for tests, the torture and
// benchmarks. It returns errors and does not import package testing. Tests use it through package
// cluster.
//
// [Start] runs a cluster from the files that replctl init writes, with their TLS, client
// certificates, users and forwarding:
//
//	spec := harness.Spec{Repld: "bin/repld", Nodes: harness.Hot("a", "b", "c")}
//	c, err := harness.Start(ctx, spec)
//	defer c.Close()
//	active, _, err := c.WaitActive(ctx, 0, time.Minute)
//	app, err := c.User("app")
//	client := redis.NewClient(active.OverTLS(app).Options())
//	err = active.Freeze()
//
// Only the paths and the HTTP port in those files are replaced, because the nodes share a machine.
// Each node has its own loopback address or, with [Namespaces], its own network namespace.
//
// For any other configuration, [New] only assigns paths and addresses. The caller then gives
// each node its [Settings] and starts it:
//
//	err = n.WriteConfig(harness.Peers(c.Nodes...), harness.Settings{"insecure": true})
//	err = n.Start(ctx)
//
// One goroutine at a time may add, start and stop nodes. Any goroutine may query them.
package harness
