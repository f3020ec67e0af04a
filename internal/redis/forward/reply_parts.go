package forward

import (
	"strconv"
	"time"

	"repld/internal/kv"
	"repld/wal"
)

// A reply above [kv.MaxReplyBytes], such as a large job, is saved in several entries of one record:
//
//	NAME                 empty, which alone means "executed, but the reply is lost"
//	NAME+0, NAME+1, ...  parts of kv.MaxReplyBytes; a shorter or empty one is the last
//
// Releases up to 0.5.0 read only NAME, and expire the parts like any other entry.

// MaxSavedReply is the length above which a reply is not saved. It is small, because its copies
// take their memory without waiting for it.
const MaxSavedReply = 8 << 20

func partName(name string, i int) string { return name + "+" + strconv.Itoa(i) }

// saveInParts is like [kv.Txn.SaveReply] for a reply of up to [MaxSavedReply].
func saveInParts(t *kv.Txn, name string, reply []byte, stamp wal.LSN, keep time.Duration) error {
	if len(reply) <= kv.MaxReplyBytes {
		return t.SaveReply(name, reply, stamp, keep)
	}
	for i := range len(reply)/kv.MaxReplyBytes + 1 {
		part := reply[i*kv.MaxReplyBytes : min((i+1)*kv.MaxReplyBytes, len(reply))]
		if err := t.SaveReply(partName(name, i), part, stamp, keep); err != nil {
			return err
		}
	}
	return t.SaveReply(name, nil, stamp, keep)
}

// loadParts returns what saveInParts has saved. The reply is empty if any part is missing.
func loadParts(t *kv.Txn, name string) (reply []byte, executed bool, err error) {
	reply, executed, err = t.SavedReply(name)
	if err != nil || !executed || len(reply) > 0 {
		return reply, executed, err
	}
	for i := 0; ; i++ {
		part, found, err := t.SavedReply(partName(name, i))
		if err != nil || !found {
			return nil, true, err
		}
		reply = append(reply, part...)
		if len(part) < kv.MaxReplyBytes {
			return reply, true, nil
		}
	}
}
