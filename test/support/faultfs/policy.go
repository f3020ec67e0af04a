package faultfs

import (
	"fmt"
	"math/rand/v2"
	"path"
)

// sector is the size in bytes of a disk's atomic write unit.
const sector = 512

// Policy decides which unsynced changes survive a power loss.
type Policy struct {
	name string
	// Returns a new decider for each crash; i indexes the unsynced changes.
	decide func() func(i int, e *effect) outcome
	// Selects directories whose changes persist in order; nil = none.
	ordered func(dir string) bool
}

// String describes the policy, with the seed and parameters needed to reproduce it.
func (p Policy) String() string { return p.name }

// InOrder returns a variant of p that behaves like a journaling file system in the matching
// directories: losing one directory change also loses all later ones. Pebble relies on this,
// because it creates the manifest and its marker file under one directory sync.
func (p Policy) InOrder(match func(dir string) bool) Policy {
	p.ordered = match
	return p
}

// inOrder drops a directory change if an earlier change in the same ordered directory was lost.
func (p Policy) inOrder(e *effect, f outcome, broken map[*inode]bool) outcome {
	if p.ordered == nil || e.Kind == OpWrite {
		return f
	}
	dirs := []*inode{e.from}
	paths := []string{path.Dir(e.Path)}
	switch e.Kind {
	case OpRename:
		dirs, paths = append(dirs, e.to), append(paths, path.Dir(e.To))
	case OpLink:
		paths = []string{path.Dir(e.To)}
	default:
	}
	for i, dir := range dirs {
		f.keep = f.keep && !(broken[dir] && p.ordered(paths[i]))
	}
	for _, dir := range dirs {
		broken[dir] = broken[dir] || !f.keep
	}
	return f
}

// outcome describes what a crash does to one unsynced change.
type outcome struct {
	keep    bool
	sectors *rand.Rand // if set, keeps each sector of a write at random
	prefix  int        // number of leading bytes kept; -1 = all
	zeros   bool       // a lost write still extends the file with zeros
}

var (
	kept = outcome{keep: true, prefix: -1}
	lost = outcome{}
)

func simple(name string, f func(i int) outcome) Policy {
	return Policy{name: name, decide: func() func(int, *effect) outcome { return func(i int, _ *effect) outcome { return f(i) } }}
}

// Nothing loses all unsynced changes.
func Nothing() Policy { return simple("nothing unsynced", func(int) outcome { return lost }) }

// Everything keeps all changes, as after a process crash.
func Everything() Policy { return simple("everything", func(int) outcome { return kept }) }

// Lose loses the i-th of the unsynced changes (see Disk.Unsynced) and keeps the others, later ones
// too.
func Lose(i int) Policy {
	return simple(fmt.Sprintf("unsynced %d lost", i), func(j int) outcome {
		if i == j {
			return lost
		}
		return kept
	})
}

// Keep keeps only the i-th of the unsynced changes.
func Keep(i int) Policy {
	return simple(fmt.Sprintf("only unsynced %d kept", i), func(j int) outcome {
		if i == j {
			return kept
		}
		return lost
	})
}

// Torn keeps all changes, but truncates the i-th unsynced change to the given length if it is a
// write.
func Torn(i, bytes int) Policy {
	return simple(fmt.Sprintf("unsynced %d torn after %d bytes", i, bytes), func(j int) outcome {
		if i == j {
			return outcome{keep: true, prefix: bytes}
		}
		return kept
	})
}

// Random keeps or loses each unsynced change at random. Some writes survive in part: as leading
// sectors, as random sectors, or as zeros that extend the file. Unlike Torn, it treats sectors as
// atomic.
func Random(seed uint64) Policy {
	return Policy{name: fmt.Sprintf("random %d", seed), decide: func() func(int, *effect) outcome {
		rng := rand.New(rand.NewPCG(seed, 0xfa17))
		share := []int{20, 50, 80, 95}[rng.IntN(4)] // percent
		return func(_ int, e *effect) outcome {
			keep := rng.IntN(100) < share
			if e.Kind != OpWrite {
				return outcome{keep: keep, prefix: -1}
			}
			switch rng.IntN(6) {
			case 0: // a whole number of sectors
				bytes := rng.IntN(len(e.data)/sector + 1)
				return outcome{keep: true, prefix: max(0, bytes*sector-int(e.Offset%sector))}
			case 1:
				return outcome{keep: true, prefix: -1, sectors: rng}
			case 2:
				return outcome{keep: keep, prefix: -1, zeros: true}
			}
			return outcome{keep: keep, prefix: -1}
		}
	}}
}

// apply writes the surviving part of a write to a file.
func (f outcome) apply(n *inode, e *effect) {
	switch {
	case !f.keep && f.zeros:
		if grow := int(e.Offset) + len(e.data) - len(n.data); grow > 0 {
			n.write(int64(len(n.data)), make([]byte, grow))
		}
	case !f.keep:
	case f.sectors != nil:
		for from := 0; from < len(e.data); {
			to := min(len(e.data), from+sector-int((e.Offset+int64(from))%sector))
			if f.sectors.IntN(2) == 0 {
				n.write(e.Offset+int64(from), e.data[from:to])
			}
			from = to
		}
	case f.prefix >= 0 && f.prefix < len(e.data):
		n.write(e.Offset, e.data[:f.prefix])
	default:
		n.write(e.Offset, e.data)
	}
}
