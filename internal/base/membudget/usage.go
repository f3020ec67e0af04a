package membudget

// Usage describes a [Budget] at one moment. Sizes are in bytes.
type Usage struct {
	Total   int64 `json:"total"`
	Reserve int64 `json:"reserve"`
	Caches  int64 `json:"caches"`  // when they are full, with the memtables
	Working int64 `json:"working"` // what the next six may take together

	Connections int64 `json:"connections"`
	Input       int64 `json:"input"`
	Output      int64 `json:"output"`
	Records     int64 `json:"records"`
	Scripts     int64 `json:"scripts"`
	Retained    int64 `json:"retained,omitzero"`

	Waiting   int    `json:"waiting"` // consumers that wait now
	Waits     uint64 `json:"waits"`
	Refusals  uint64 `json:"refusals"`
	Evictions uint64 `json:"evictions"`
}

// Usage returns the current use of the budget. It is zero for a nil budget.
func (b *Budget) Usage() Usage {
	if b == nil {
		return Usage{}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	p := &b.mu.parts
	return Usage{
		Total: b.Total(), Reserve: Reserve(b.Total()), Caches: b.cachesLocked(), Working: b.workingLocked(),
		Connections: p[Connections], Input: p[Input], Output: p[Output], Records: p[Records], Scripts: p[Scripts],
		Retained: p[Retained],
		Waiting:  len(b.mu.waiters), Waits: b.mu.waits, Refusals: b.mu.refusals, Evictions: b.mu.evictions,
	}
}

// Used returns the working memory that is charged.
func (u Usage) Used() int64 {
	return u.Connections + u.Input + u.Output + u.Records + u.Scripts + u.Retained
}

// Share is one part of a [Usage].
type Share struct {
	Name  string
	Bytes int64
}

// Shares lists the parts under the names that INFO, the metrics and the status page use.
func (u Usage) Shares() []Share {
	return []Share{
		{"reserve", u.Reserve}, {"caches", u.Caches}, {"connections", u.Connections},
		{"input", u.Input}, {"output", u.Output}, {"records", u.Records}, {"scripts", u.Scripts},
		{"retained", u.Retained},
	}
}
