package replicate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"repld/snapshot"
	"repld/wal"
)

// seedStandby sends a snapshot at LSN from or later, and then restarts the search with the
// standby's new log. Writes continue in the meantime and are streamed afterwards; Sender.SeedNeeds
// retains the log from the snapshot's position on.
func (st *senderStream) seedStandby(from wal.LSN, reason string) (Action, error) {
	if st.hello.Purpose == Follow && st.o.Snapshots != nil {
		if err := st.s.seeding.begin(st, st.o.Committed()); err != nil {
			return Action{}, st.refuse(CodeSnapshot, err.Error())
		}
		st.seeding = true
	}
	st.log.Info("standby needs a snapshot", "reason", reason)
	if st.o.Snapshots == nil {
		return Action{}, st.refuse(CodeSnapshot, "a snapshot is needed, but this node cannot provide snapshots: "+reason)
	}
	snap, err := st.acquireSnapshot(from)
	if err != nil {
		_ = st.refuse(CodeSnapshot, "a snapshot is needed and could not be taken: "+err.Error())
		return Action{}, fmt.Errorf("acquire snapshot: %w", err)
	}
	defer snap.Release()
	m := snap.Manifest()
	st.s.lastSnapshotID(st.peer.Node, m.ID)
	st.s.seeding.retainAfter(st, m.Position.LSN)
	st.setSeedLogHold(m, true)
	defer st.setSeedLogHold(m, false)
	var a response
	if err = st.sendSnapshot(snap, m); err == nil {
		a, err = st.awaitResponse(st.installTimeout(m), msgResumed)
	}
	if err == nil || lacksSpace(err) { // nothing is left to resume, and a later one may be smaller
		st.s.forgetSnapshotID(st.peer.Node)
	}
	if err != nil {
		return Action{}, err
	}
	r, err := decodeJSON[resumeRequest](a.b)
	if err != nil {
		return Action{}, err
	}
	st.log.Info("standby installed a snapshot", "snapshot", m.ID, "position", r.End.String())
	return st.applyProgressEvent(func(p *Progress) (Action, error) { return p.Join(r.Start, r.End) })
}

// slowestDiskRate is the rate, in bytes per second, at which any standby can read its files.
const slowestDiskRate = 4 << 20

// installTimeout returns how long a standby may take to check or install the files of m. It sends
// nothing meanwhile, and after a timeout it would have to check them all again (R35).
func (st *senderStream) installTimeout(m snapshot.Manifest) time.Duration {
	return st.o.InstallTimeout + time.Duration(m.Bytes()/slowestDiskRate)*time.Second
}

// lacksSpace reports whether err is the refusal of a standby whose disk is too small.
func lacksSpace(err error) bool {
	refusal, refused := errors.AsType[*RefusedError](err)
	return refused && refusal.Code == CodeNoSpace
}

// trackCatchUp follows a seeded standby through the log. sent is false if no frame was left to
// send.
func (st *senderStream) trackCatchUp(sent bool) {
	if !st.seeding {
		return
	}
	if st.seeding = sent; !sent {
		st.s.seeding.finish(st)
	} else if lsn, ok := st.retentionLSN(); ok {
		st.s.seeding.retainAfter(st, lsn)
	}
}

// acquireSnapshot gets the snapshot on a separate goroutine, because that can be slow and
// heartbeats must continue.
func (st *senderStream) acquireSnapshot(from wal.LSN) (*snapshot.Snapshot, error) {
	type result struct {
		snap *snapshot.Snapshot
		err  error
	}
	ch := make(chan result, 1)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	giveUp := func(err error) (*snapshot.Snapshot, error) {
		cancel()
		if r := <-ch; r.err == nil {
			r.snap.Release()
		}
		return nil, err
	}
	go func() {
		snap, err := st.o.Snapshots.AcquireID(ctx, st.s.lastSnapshotID(st.peer.Node, ""), from)
		ch <- result{snap, err}
	}()
	for {
		select {
		case r := <-ch:
			return r.snap, r.err
		case <-st.done:
			return giveUp(st.stopReason())
		case <-st.heartbeatTicker.C:
			if err := st.heartbeat(); err != nil {
				return giveUp(err)
			}
		}
	}
}

func (st *senderStream) setSeedLogHold(m snapshot.Manifest, on bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.hold, st.holding = m.Position.LSN, on
	st.status.Seeding = nil
	if on {
		st.status.Seeding = &SeedStatus{ID: m.ID}
	}
}

// sendSnapshot sends the manifest and then the files that the standby does not have yet.
func (st *senderStream) sendSnapshot(snap *snapshot.Snapshot, m snapshot.Manifest) error {
	b, err := m.Encode()
	if err != nil {
		return err
	}
	if err := st.w.put(msgManifest, b); err != nil {
		return err
	}
	if err := st.w.flush(); err != nil {
		return err
	}
	a, err := st.awaitResponse(st.installTimeout(m), msgWant) // the standby checks the files it has
	if err != nil {
		return err
	}
	wanted, err := decodeJSON[fileRequest](a.b)
	if err != nil {
		return err
	}
	files := make(map[string]snapshot.File, len(m.Files))
	for _, f := range m.Files {
		files[f.Name] = f
	}
	total := int64(0)
	for _, name := range wanted.Files {
		f, ok := files[name]
		if !ok {
			return fmt.Errorf("%w: file %q is not in the manifest", ErrProtocol, name)
		}
		total += f.Size
	}
	st.addSeedProgress(0, total)
	buf := make([]byte, writeChunkBytes)
	for _, name := range wanted.Files {
		if err := st.sendFile(snap, files[name], buf); err != nil {
			return err
		}
	}
	return st.w.flush()
}

func (st *senderStream) sendFile(snap *snapshot.Snapshot, f snapshot.File, buf []byte) error {
	in, err := snap.Open(f.Name)
	if err != nil {
		return fmt.Errorf("open snapshot file %s: %w", f.Name, err)
	}
	defer in.Close()
	if err := st.w.send(msgFile, fileHeader{Name: f.Name, Size: f.Size}); err != nil {
		return err
	}
	for left := f.Size; left > 0; {
		n, err := io.ReadFull(in, buf[msgHeader:min(left+msgHeader, int64(len(buf)))])
		if err != nil {
			return fmt.Errorf("read snapshot file %s: %w", f.Name, err)
		}
		if err := st.w.sendInPlace(msgData, buf[:msgHeader+n]); err != nil {
			return err
		}
		left -= int64(n)
		st.addSeedProgress(int64(n), 0)
		if err := st.afterChunk(n); err != nil {
			return err
		}
	}
	return nil
}

// afterChunk runs after each chunk of n bytes. It checks for cancellation, sends a heartbeat if one
// is due, and throttles.
func (st *senderStream) afterChunk(n int) error {
	select {
	case <-st.done:
		return st.stopReason()
	case <-st.heartbeatTicker.C:
		if err := st.heartbeat(); err != nil {
			return err
		}
	default:
	}
	return st.throttleBulk(n)
}

func (st *senderStream) addSeedProgress(done, total int64) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.status.Seeding.Done += done
	st.status.Seeding.Total += total
	st.status.BytesSent = st.w.sent
}
