package workload

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"repld/internal/kv"
	"repld/test/torture/serial"
)

// probeTimeout is long enough for a reply from a node that is paused until saved replies expire.
const probeTimeout = 2 * time.Minute

// PrepareProbe prepares the requests that are hardest to recover when their replies are lost: a
// pop, a pop whose reply is saved in parts, and a pipeline that reads before it writes. Each
// pop has its own queue, where no other unknown outcome can hide a lost job.
//
// The caller must call send once. It starts the requests, and Stop waits for them. Their errors
// are outcomes in the history.
func (l *Load) PrepareProbe(ctx context.Context, route Route) (send func()) {
	key := fmt.Sprintf("%sprobe%d:", l.o.Prefix, l.nextID())
	small, large := l.newJob(key+"small"), l.newJob(key+"large")
	payload := strconv.Itoa(large.Value) + strings.Repeat(" ", kv.MaxReplyBytes)
	setup := l.newClient(route, replyTimeout)
	defer setup.close()
	_, _ = setup.send(ctx,
		single(small), single(l.newJob(small.Key)),
		custom(large, decodeResult, "RPUSH", large.Key, payload), single(l.newJob(large.Key)))

	read := serial.Op{Verb: serial.Read, Key: key + "list"}
	write := serial.Op{Verb: serial.Append, Key: read.Key, Value: l.nextID()}
	var connected sync.WaitGroup
	start := make(chan struct{})
	for _, pipeline := range [][]request{
		{blockingPop(small.Key)},
		{blockingPop(large.Key)},
		{single(read), script(read), script(write), single(read)},
	} {
		c := l.newClient(route, probeTimeout)
		// Concurrent pops make the standby open a link for each client before the fault begins.
		connected.Go(func() { _, _ = c.send(ctx, blockingPop(key+"empty")) })
		l.running.Go(func() {
			defer c.close()
			<-start
			_, _ = c.send(ctx, pipeline...)
		})
	}
	connected.Wait()
	return func() { close(start) }
}
