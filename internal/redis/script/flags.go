package script

// Flags are the flags that a script declares in its shebang line, or that a library declares for a
// function.
type Flags uint8

const (
	// NoWrites forbids writes and allows the read-only commands (*_RO) to run the script.
	NoWrites Flags = 1 << iota
	// AllowOOM and the next three flags apply when Redis is out of memory, has lost its master, or
	// runs as a cluster. repld reports all of them, and obeys AllowOOM and NoCluster.
	AllowOOM
	AllowStale
	NoCluster
	AllowCrossSlotKeys
	// NoShebang marks a script without a shebang line. The command that runs it determines whether
	// it may write.
	NoShebang
)

var flagNames = [...]string{"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"}

// Names returns the names of the flags that are set.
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
