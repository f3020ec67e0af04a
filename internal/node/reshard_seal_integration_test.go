//go:build integration

package node

import (
	"strings"
	"sync"
	"testing"
	"time"

	"repld/internal/group/writes"
	"repld/internal/redis/backend"
	"repld/internal/reshard/protocol"
	"repld/test/support/bubble"
)

// A full disk does not keep a source sealed.
func TestResumeOnFullDisk(t *testing.T) { bubble.Test(t, testResumeOnFullDisk) }
func testResumeOnFullDisk(t *testing.T) {
	stall := stallAt(t, "target/last-page/before")
	p := startReshard(t, 0, 0, stall.tune)
	p.at(p.old[0]).expect("SET k 1", "+OK")
	p.copy()
	result := p.cutOverUntil(stall)
	seq := p.old[0].active().group.Seq
	var filler sync.WaitGroup
	t.Cleanup(filler.Wait)
	filler.Go(func() { // the node's own check resets it
		for t.Context().Err() == nil {
			seq.SetDiskFull(backend.Errorf("OOM", "the disk is full"))
			seq.SetDiskRoom(writes.DiskRoom{Bytes: 1 << 20})
			time.Sleep(time.Millisecond)
		}
	})
	if err := mustReceive(t, result, "the result"); err == nil || !strings.Contains(err.Error(), "the old cluster serves again") {
		t.Fatal(err)
	}
	p.at(p.old[0]).expect("GET k", "1")
}

// A source is rolled back into an aborted reshard, while its file is from the next. A release
// ends both.
func TestReleaseEndsTheFile(t *testing.T) { bubble.Test(t, testReleaseEndsTheFile) }
func testReleaseEndsTheFile(t *testing.T) {
	p := startReshard(t, 0, 0, withLaggedSource)
	old := p.old[0]
	p.copy()
	attached := old.active().logEnd().LSN
	p.mustControl(protocol.ControlRequest{Do: protocol.DoAbort})
	p.copy()
	time.Sleep(2 * time.Second) // attached is repeated meanwhile
	p.separateClusters()
	old.rollBack(lagged, attached)
	requireNoError(t, old.releaseReshard(true))
	old.awaitSourcePhase(protocol.Ended) // this reads the file again
	p.dial(lagged).expect("SET k 1", "+OK")
}
