package forward

import "encoding/binary"

// FreeRoom is the length up to which the active builds the answer to a request with
// [Request.Effects] without asking for room.
const FreeRoom = 2 * SmallMessage

// MakeRoom reserves the standby's memory for an answer of at least least bytes, and if possible of
// most. It returns how much that is, or 0 if it is refused. If wanted is false, the active gives up
// the request.
type MakeRoom func(least, most int) (room int, wanted bool)

// AskRoom returns the result of the standby's [MakeRoom]. The request must have had no effect so
// far. After an error, it must be refused.
func (l *ServedLink) AskRoom(least, most int) (room int, err error) {
	b := binary.BigEndian.AppendUint64([]byte{kindRoom}, uint64(least))
	if _, err := l.w.Write(binary.BigEndian.AppendUint64(b, uint64(most))); err != nil {
		return 0, err
	}
	d := decoder{r: l.r}
	room = int(min(d.uint(8), maxRequestBytes))
	return room, d.err
}

// answerRoom answers [ServedLink.AskRoom].
func (l *Link) answerRoom(d *decoder, makeRoom MakeRoom) error {
	least := int(min(d.uint(8), maxRequestBytes))
	most := int(min(d.uint(8), maxRequestBytes))
	if d.err != nil {
		return d.err
	}
	room, wanted := makeRoom(least, most)
	if wanted {
		_, err := l.Conn.Write(binary.BigEndian.AppendUint64(nil, uint64(room)))
		return err
	}
	l.leaving.mu.Lock()
	defer l.leaving.mu.Unlock()
	l.leaving.sent = true
	l.closeWrite()
	return ErrNotSent
}
