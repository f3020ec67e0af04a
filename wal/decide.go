package wal

import "fmt"

// tailEvidence is what recovery found at the apparent end of the log.
type tailEvidence struct {
	Good         Position         // end of the last valid frame
	Found        scanResult       // what follows Good; never foundFrame
	NeverWhole   bool             // the write after Good never completed; see provablyTorn
	Later        *validFrameAfter // a valid frame further on, if any
	KnownDurable LSN              // highest LSN that other sources prove durable
	Mark         *Position        // clean-shutdown marker, if any
	Lost         string           // see findLostSegment
	Shortened    bool             // see isShortened; recovery sets it only with Options.OnlyCopy
}

// tailAction is what recovery does with the tail.
type tailAction uint8

const (
	actionKeep   tailAction = iota // the log ends here and nothing is missing
	actionCut                      // truncate the log after Good
	actionRefuse                   // fail: durable data is corrupt or missing
)

func (a tailAction) String() string { return [...]string{"keep", "cut", "refuse"}[a] }

// tailVerdict is recovery's decision.
type tailVerdict struct {
	Action tailAction
	// For actionCut: the tail may have been durable, so ask the peers before voting (R8).
	Doubt bool
	Proof string // for actionRefuse: why this cannot be a torn write
}

// decideTail determines what to do with the tail of the log (R8). It is a pure function, so that
// every case can be tested directly.
func decideTail(t tailEvidence) tailVerdict {
	if t.Mark != nil && t.Mark.LSN >= t.Good.LSN && *t.Mark != t.Good {
		return tailVerdict{Action: actionRefuse, Proof: fmt.Sprintf("the clean-shutdown marker proves that the log was durable up to %v", *t.Mark)}
	}
	if t.KnownDurable > t.Good.LSN {
		return tailVerdict{Action: actionRefuse, Proof: fmt.Sprintf("this node's own data proves that LSN %d was durable", t.KnownDurable)}
	}
	if t.Later != nil && !t.Later.SameWrite {
		return tailVerdict{Action: actionRefuse, Proof: fmt.Sprintf("a valid frame of LSN %d to %d follows in %s at offset %d, so this is not a torn write",
			t.Later.First, t.Later.Last, t.Later.File, t.Later.Offset)}
	}
	// A log that was closed cleanly at this position has lost nothing, whatever files it once had.
	if t.Lost != "" && (t.Mark == nil || *t.Mark != t.Good) {
		return tailVerdict{Action: actionRefuse, Proof: fmt.Sprintf("the log continued in %s, which is missing or empty: "+
			"put it back, or, to give up its writes, move away the file %s beside it", t.Lost, newestFile)}
	}
	if t.Shortened && (t.Mark == nil || *t.Mark != t.Good) {
		return tailVerdict{Action: actionRefuse, Proof: fmt.Sprintf("the file is shorter than it was allocated: "+
			"put back all of it, or, to give up its later writes, move away the file %s beside it", newestFile)}
	}
	switch {
	case t.Found == foundZero && t.Later == nil:
		return tailVerdict{Action: actionKeep}
	case t.Found == foundZero:
		// The first sectors of a write are missing but later ones exist, so it never completed.
		return tailVerdict{Action: actionCut}
	case t.Mark != nil && *t.Mark == t.Good:
		// The log was closed cleanly at this position, so nothing was written after it.
		return tailVerdict{Action: actionCut}
	}
	return tailVerdict{Action: actionCut, Doubt: !t.NeverWhole}
}
