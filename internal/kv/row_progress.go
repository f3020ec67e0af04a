package kv

import "github.com/cockroachdb/pebble/v2"

// rowProgressStep is the number of bytes of rows between two estimates of a walk's progress.
const rowProgressStep = 8 << 20

// withRowProgress wraps the function of a walk over all rows. It reports the share of the tables'
// bytes that lies before the current row, from 0 to 1. report may be nil.
func withRowProgress(
	db *pebble.DB, report func(share float64), fn func(key, value []byte) error,
) func(key, value []byte) error {
	if report == nil {
		return fn
	}
	var unreported int
	var share float64
	return func(key, value []byte) error {
		if unreported += len(key) + len(value); unreported >= rowProgressStep {
			unreported = 0
			// An error yields 0. The walk itself reports damage.
			before, _ := db.EstimateDiskUsage([]byte{0}, key)
			if all, _ := db.EstimateDiskUsage([]byte{0}, []byte{0xff}); all > 0 {
				share = max(share, min(float64(before)/float64(all), 1)) // compactions move both
				report(share)
			}
		}
		return fn(key, value)
	}
}

// ReportShare makes [Snapshot.Digest] and [Snapshot.DigestRanges] report an estimate of how much
// they have read, from 0 to 1.
func (sn *Snapshot) ReportShare(report func(share float64)) { sn.reportShare = report }
