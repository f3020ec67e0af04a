package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"repld/internal/group"
	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/internal/redis/redisdir"
	"repld/internal/redis/saves"
	"repld/wal"
)

// RedisOptions describe the Redis whose place a node takes.
type RedisOptions struct {
	Dir      redisdir.Dir
	Schedule saves.Schedule
	Imported bool // this process has just imported the data
}

// alarmSave is raised while the files of Redis cannot be updated.
const alarmSave = "save"

// openSaves refuses the start if the recovered data conflicts with the files of Redis.
func (n *Node) openSaves() error {
	r, g := n.o.Redis, n.group
	if r == nil {
		return nil
	}
	size := group.NewBackend(g).Status().Size()
	limit := int64(n.o.Limits.Size)
	end := g.Log.End().LSN
	stored := size.Limit.Bytes
	// After a crash, the state may not have applied its limit yet.
	certain := g.State.Applied().LSN == end
	above := limit > 0 && max(size.Used(), g.State.Size()) > limit
	changed := stored != limit && (certain || above)
	restore := n.origin.Lineage()
	files, err := r.Dir.Open(redisdir.Node{
		End:              end,
		RestoreEpoch:     restore.Epoch,
		NoKeys:           certain && n.hasNoKeys(),
		NoFunctions:      certain && n.hasNoFunctions(),
		SizeLimitChanged: stored != limit,
		SizeLimitLowered: changed && limit > 0 && (stored == 0 || limit < stored),
		MinFree:          int64(n.o.Disk.Reserve + 2*n.o.WAL.SegmentSize + 2*n.o.State.Memtable),
		Logger:           n.logger,
	})
	if err != nil {
		return err
	}
	imported := r.Imported && !restore.Restored // a restore opens the node again
	n.startsSaved = !r.Dir.Replicated && (imported || files.Saved().LSN == end)
	n.saver = saves.New(saves.Options{
		Files:      files,
		Schedule:   r.Schedule,
		AppendOnly: r.Dir.AppendOnly,
		Preamble:   !r.Dir.NoPreamble,
		Export:     n.exportForSave,
		Pin:        n.pinForSave,
		Latest:     n.latestWrite,
		Alarm:      alarmSetter(g, alarmSave),
		Logger:     n.logger,
	})
	return nil
}

// latestWrite implements [saves.Options.Latest]. After a kill, a single node has acknowledged
// writes in its log that only its promotion applies.
func (n *Node) latestWrite() wal.Position {
	if !n.o.Redis.Dir.Replicated && !n.group.Active() {
		return n.group.Log.End()
	}
	return n.group.State.Applied()
}

// awaitOwnPromotion lets a single node that is stopped during its start become active first,
// because it cannot complete the files of Redis before that.
func (n *Node) awaitOwnPromotion(started time.Time) {
	if n.saver == nil || n.o.Redis.Dir.Replicated {
		return
	}
	for !n.group.Active() && n.fatalError() == nil && time.Since(started) < n.o.Limits.Stall {
		time.Sleep(10 * time.Millisecond)
	}
}

func (n *Node) hasNoKeys() bool {
	state, err := n.group.State.Acquire()
	if err != nil {
		return false
	}
	defer n.group.State.Release()
	return state.Metrics().Keys == 0
}

func (n *Node) hasNoFunctions() bool {
	state, err := n.group.State.Acquire()
	if err != nil {
		return false
	}
	defer n.group.State.Release()
	v := state.View(time.Time{})
	err = v.EachLibrary(func(_, _ []byte) error { return errors.New("there is one") })
	return errors.Join(err, v.Close()) == nil
}

// checkSavable refuses a state that is not the data of the group.
func (n *Node) checkSavable() error {
	status := group.NewBackend(n.group).Status()
	if n.group.Store.Blank() || status.Link == backend.LinkSync {
		return errors.New("this node has no complete copy of the data yet; see replctl status")
	}
	if gate := n.reshard.Gate(); gate != nil {
		return errors.New(gate.Message)
	}
	return nil
}

func (n *Node) exportForSave(ctx context.Context, file io.Writer) error {
	if err := n.checkSavable(); err != nil {
		return err
	}
	_, err := exporter{n}.current(ctx, admin.ExportRequest{OldestVersion: true}, file)
	return err
}

// BeginSaves starts the schedule of a node with [Options.Redis]. Call it before the first client is
// admitted, so that the records of the start do not count as changes.
func (n *Node) BeginSaves() {
	if n.startsSaved && n.group.Active() {
		n.saver.MarkUnchanged()
	}
	n.saver.MarkReady()
}

// LastSaveProgress is [saves.Saver.LastProgress] of a node with [Options.Redis].
func (n *Node) LastSaveProgress() time.Time { return n.saver.LastProgress() }

// AnswerShutdown is [server.Server.AnswerShutdown].
func (n *Node) AnswerShutdown(result error) { n.server.AnswerShutdown(result) }

// SaveAdvice is the remedy for a stop that has not written its save.
const SaveAdvice = "The node keeps all writes. Before Redis or a backup uses its files, " +
	"start it again and run redis-cli -e SAVE"

// startSaves runs the saver until ctx ends. finish makes the save of a requested stop.
func (n *Node) startSaves(ctx context.Context) (finish func() error) {
	if n.saver == nil {
		return func() error { return nil }
	}
	running, stop := context.WithCancel(ctx)
	go n.saver.Run(running)
	return func() error {
		stop()
		if n.fatalError() != nil || n.group.Store.Blank() {
			n.saver.SetStopMode(saves.WriteNothing)
		}
		err := n.saver.Finish()
		if err == nil || errors.Is(err, redisdir.ErrAOFDeleted) { // that names its own remedy
			return err
		}
		if n.o.Redis.Dir.Replicated {
			err = fmt.Errorf("%w\nA save needs an active: start any other nodes too, and "+
				"stop a witness last", err)
		}
		return fmt.Errorf("%w\n%s", err, SaveAdvice)
	}
}
