package script

// Flags are what a script says of itself in its first line, or a library of a function.
type Flags uint8

const (
	// NoWrites has writes refused, and lets commands that only read run it.
	NoWrites Flags = 1 << iota
	// AllowOOM and the next three say what a script may do where Redis is short of memory, has lost its master, or is a cluster: here they are only shown.
	AllowOOM
	AllowStale
	NoCluster
	AllowCrossSlotKeys
	// Plain is a script without a first line that says anything: each command that runs it decides what it may do.
	Plain
)

var flagNames = [...]string{"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"}

// Names are the names of the flags that are set.
func (f Flags) Names() []string {
	var names []string
	for i, name := range flagNames {
		if f&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

func flagNamed(name string) (Flags, bool) {
	for i, n := range flagNames {
		if n == name {
			return 1 << i, true
		}
	}
	return 0, false
}
