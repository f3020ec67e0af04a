package script

// Size is the memory that a script or library takes, in bytes.
type Size struct {
	Source   int64
	Compiled int64 // an estimate
}
