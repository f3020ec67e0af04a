package keyspace

import "strings"

// Parameter is the CONFIG parameter that selects the classes.
const Parameter = "notify-keyspace-events"

// Class is a bit set of event classes and of the channel types on which events are published.
type Class uint32

// The classes, in the order in which CONFIG GET names them.
const (
	Generic Class = 1 << iota
	String
	List
	Set
	Hash
	ZSet
	Expired
	Evicted
	Stream
	Module // see commands.Command.Event
	New
	ByKey   // publish on __keyspace@0__:key
	ByEvent // publish on __keyevent@0__:event
	Missed  // a read command did not find its key

	allClasses = Generic | String | List | Set | Hash | ZSet | Expired | Evicted | Stream | Module
	letters    = "g$lshzxetdnKEm"
)

// ParseClasses parses a value of notify-keyspace-events.
func ParseClasses(text string) (c Class, ok bool) {
	for _, letter := range []byte(text) {
		i := strings.IndexByte(letters, letter)
		switch {
		case letter == 'A':
			c |= allClasses
		case i < 0:
			return 0, false
		default:
			c |= 1 << i
		}
	}
	return c, true
}

// String returns the shortest text that parses to c.
func (c Class) String() string {
	var b strings.Builder
	if c&allClasses == allClasses {
		b.WriteByte('A')
		c &^= allClasses
	}
	for i := range len(letters) {
		if c&(1<<i) != 0 {
			b.WriteByte(letters[i])
		}
	}
	return b.String()
}
