package resp

import "fmt"

// Limits restricts the size of a request. A zero field selects its default.
type Limits struct {
	// MaxBulk is the maximum length of an argument in bytes. Default and upper bound: 512 MiB.
	MaxBulk int
	// MaxArgs is the maximum number of arguments, including the command name. Default and upper
	// bound: 1 Mi.
	MaxArgs int
	// MaxInline is the maximum length of an inline request or a length line in bytes. Default 64
	// KiB.
	MaxInline int
	// MaxRequest is the maximum total size of a request in bytes. Default and upper bound: 1 GiB.
	MaxRequest int
	// AuthArgs is the maximum number of arguments before authentication. Default 10.
	AuthArgs int
	// AuthBulk is the maximum length of an argument before authentication, in bytes. Default 16
	// KiB.
	AuthBulk int
	// AuthRequest is the maximum total size of a request before authentication, in bytes. Default 4
	// KiB more than AuthBulk.
	AuthRequest int
}

const (
	maxBulk    = 512 << 20
	maxArgs    = 1 << 20
	maxRequest = 1 << 30 // offsets of arguments in a request are kept in 32 bits
)

// EnsureDefaults fills in the fields that are zero.
func (l *Limits) EnsureDefaults() {
	def := func(p *int, v int) {
		if *p == 0 {
			*p = v
		}
	}
	def(&l.MaxBulk, maxBulk)
	def(&l.MaxArgs, maxArgs)
	def(&l.MaxInline, 64<<10)
	def(&l.MaxRequest, maxRequest)
	def(&l.AuthArgs, 10)
	def(&l.AuthBulk, 16<<10)
	def(&l.AuthRequest, l.AuthBulk+4<<10)
}

// Validate reports the first limit that is out of range.
func (l *Limits) Validate() error {
	for _, f := range []struct {
		name      string
		v, lo, hi int
	}{
		{"max bulk", l.MaxBulk, 1024, maxBulk},
		{"max args", l.MaxArgs, 16, maxArgs},
		{"max inline", l.MaxInline, 64, maxBulk},
		{"max request", l.MaxRequest, 1024, maxRequest},
		{"args before auth", l.AuthArgs, 3, maxArgs},
		{"bulk before auth", l.AuthBulk, 64, maxBulk},
		{"request before auth", l.AuthRequest, 64, maxRequest},
	} {
		if f.v < f.lo || f.v > f.hi {
			return fmt.Errorf("resp limits: %s is %d, must be between %d and %d", f.name, f.v, f.lo, f.hi)
		}
	}
	return nil
}
