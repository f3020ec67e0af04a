package builder

import (
	"repld/internal/group/restore/rules"
	"repld/wal"
)

// markCopiedUsers appends [rules.CopiedUsersSetting], if the state has users. The first
// promotion applies it. Until then, the state keeps the position and the digest of the target.
func (r *restorer) markCopiedUsers(log *wal.Log) error {
	stored, err := r.state.UserRows()
	if err != nil || len(stored) == 0 {
		return err
	}
	t := r.state.NewEvaluator().Begin(r.began)
	defer t.Abort()
	if err := t.StoreSetting(rules.CopiedUsersSetting, r.Cluster); err != nil {
		return err
	}
	end := log.End()
	record := wal.Record{Kind: t.RecordKind(), Payload: t.Effects()}
	o := wal.FrameOptions{Epoch: end.Epoch, Time: r.began}
	f, err := wal.EncodeFrame(end, o, []wal.Record{record})
	if err == nil {
		_, err = log.AppendFrames([]*wal.Frame{f})
	}
	return err
}
