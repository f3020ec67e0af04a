package script

// Size is the memory that a script or library takes, in bytes.
type Size struct {
	Source   int64
	Compiled int64 // an estimate
}

// Total returns the sum of the sizes.
func (s Size) Total() int64 { return s.Source + s.Compiled }
