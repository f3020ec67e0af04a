package commands

import "testing"

func TestScriptIsChargedOnlyForItsOwnMemory(t *testing.T) {
	for name, c := range map[string]struct{ allocated, others, want int64 }{
		"no allocation":            {0, 0, 0},
		"garbage beside an upload": {5000, 900, 0},
		"values beside an upload":  {5000, 600, 300},
		"values":                   {900, 0, 900},
	} {
		var h scriptHeap
		h.estimate(100, 50)
		h.allocated.Add(c.allocated)
		h.estimate(100, 50+c.others)
		for range 2 { // the upload has ended, but the last collection saw it
			if got := h.estimate(1000, 50); got != c.want {
				t.Errorf("%s: got %d bytes, want %d", name, got, c.want)
			}
		}
	}
}

func TestLargeReplyIsChargedAboutOnce(t *testing.T) {
	const job = 1 << 20
	var h scriptHeap
	h.estimate(100, 0)
	h.addCommand(nil, make([]byte, job))
	h.allocated.Add(job)
	if got := h.estimate(100*job, 0); got < job || got > job*11/10 {
		t.Errorf("beside the memory of a flush, a job of %d bytes counts as %d", job, got)
	}
}
