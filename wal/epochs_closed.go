package wal

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ReadEpochs returns what [Log.Epochs] would for the closed log in dir, without modifying it. It
// reads the whole log like [Verify], and calls onFrame for each frame.
func ReadEpochs(fs vfs.FS, dir string, onFrame func(*Frame)) (Epochs, error) {
	var stored Epochs
	if _, err := readMarker(fs, dir, epochsFile, &stored); errors.Is(err, ErrCorrupt) {
		stored = Epochs{}
	} else if err != nil {
		return Epochs{}, err
	}
	var first, last Position // ends of frames
	var found []EpochBoundary
	storedIsOurs := false
	report, err := Verify(fs, dir, VerifyOptions{OnFrame: func(f *Frame) error {
		onFrame(f)
		if first == (Position{}) {
			first = f.End()
		} else if f.Epoch > last.Epoch {
			found = append(found, EpochBoundary{After: last, First: f.End()})
		}
		last = f.End()
		storedIsOurs = storedIsOurs || stored.End == last
		return nil
	}})
	if err != nil {
		return Epochs{}, err
	}
	e := Epochs{End: report.End}
	if storedIsOurs || stored.End == report.Start {
		e.List = stored.until(report.Start).List
	}
	if first.Epoch > report.Start.Epoch {
		e.List = append(e.List, EpochBoundary{After: report.Start, First: first})
	}
	e.List = append(e.List, found...)
	return e.until(e.End), nil
}
