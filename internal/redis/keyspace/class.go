package keyspace

import "strings"

// Class is a set of classes of events, and of ways to tell them.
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
	Evicted // nothing is
	Stream
	Module // there are none
	New
	ByKey   // told to those who listen to __keyspace@0__:key
	ByEvent // told to those who listen to __keyevent@0__:event
	Missed  // a command that reads found no key

	all     = Generic | String | List | Set | Hash | ZSet | Expired | Evicted | Stream | Module
	letters = "g$lshzxetdnKEm"
)

// Parse reads the letters of notify-keyspace-events.
func Parse(text string) (c Class, ok bool) {
	for _, letter := range []byte(text) {
		i := strings.IndexByte(letters, letter)
		switch {
		case letter == 'A':
			c |= all
		case i < 0:
			return 0, false
		default:
			c |= 1 << i
		}
	}
	return c, true
}

// String is the shortest text that Parse reads so.
func (c Class) String() string {
	var b strings.Builder
	if c&all == all {
		b.WriteByte('A')
		c &^= all
	}
	for i := range len(letters) {
		if c&(1<<i) != 0 {
			b.WriteByte(letters[i])
		}
	}
	return b.String()
}
