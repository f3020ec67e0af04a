package admin

import (
	"fmt"
	"time"
)

// AssumedCopyRate is the rate of a copy in bytes per second that an estimate assumes if no
// limits.bulk_rate is lower. It is about that of a 1 Gbit/s network.
const AssumedCopyRate = 100 << 20

// CopyEstimate predicts what it takes to seed a node from the active.
type CopyEstimate struct {
	Bytes       int64 `json:"bytes"`                // to transfer, without the writes meanwhile
	NeededBytes int64 `json:"needed_bytes"`         // free disk space that the node needs
	FreeBytes   int64 `json:"free_bytes,omitempty"` // that it has, 0 if unknown
	// Rate is that of the transfer in bytes per second: limits.bulk_rate, or else AssumedCopyRate.
	Rate        int64 `json:"rate"`
	RateAssumed bool  `json:"rate_assumed,omitempty"`
	WriteRate   int64 `json:"write_rate"` // recent growth of the active's log, in bytes per second
	// Seconds is the time until the node has caught up, or 0 if the writes are faster than the
	// copy.
	Seconds float64 `json:"seconds"`
}

// EstimateCopy predicts a transfer of the given size from a node with the status active.
func EstimateCopy(active NodeStatus, bytes, needed int64) *CopyEstimate {
	e := &CopyEstimate{Bytes: bytes, NeededBytes: needed, Rate: active.BulkRate, WriteRate: active.LogWriteRate}
	if e.Rate == 0 || e.Rate > AssumedCopyRate {
		e.Rate, e.RateAssumed = AssumedCopyRate, true
	}
	if e.Rate > e.WriteRate {
		e.Seconds = float64(bytes) / float64(e.Rate-e.WriteRate)
	}
	return e
}

// Shortage returns why the copy does not fit on node, or "" if it does or that is unknown.
func (e *CopyEstimate) Shortage(node string) string {
	if e == nil || e.FreeBytes == 0 || e.FreeBytes >= e.NeededBytes {
		return ""
	}
	return fmt.Sprintf("the copy needs %s of disk space on %s, which has %s free; free up disk space there", mebibytes(e.NeededBytes), node, mebibytes(e.FreeBytes))
}

// Describe returns the lines of a dry run that copies to node. A nil estimate has none.
func (e *CopyEstimate) Describe(node string) []string {
	if e == nil {
		return nil
	}
	space := fmt.Sprintf("copy: %s, which needs %s of disk space on %s", mebibytes(e.Bytes), mebibytes(e.NeededBytes), node)
	if e.FreeBytes > 0 {
		space += fmt.Sprintf(" (%s free)", mebibytes(e.FreeBytes))
	}
	rate := mebibytes(e.Rate) + "/s (limits.bulk_rate)"
	if e.RateAssumed {
		rate = "an assumed " + mebibytes(e.Rate) + "/s"
	}
	if e.Rate <= e.WriteRate {
		return []string{space, fmt.Sprintf("WARNING: at %s, it cannot catch up while clients write %s/s", rate, mebibytes(e.WriteRate))}
	}
	took := max(time.Second, time.Duration(e.Seconds*float64(time.Second)).Round(time.Second))
	return []string{space, fmt.Sprintf("time: about %s at %s, while clients write %s/s", took, rate, mebibytes(e.WriteRate))}
}

func mebibytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }
