package forward

import (
	"encoding/binary"
	"math"
)

// Origin identifies the client of a request. The zero value means that it is unknown.
type Origin struct {
	Addr       string // as in CLIENT LIST; only its first 255 bytes are sent
	HasProcess bool   // the client is on a unix socket, and the kernel has reported UID and PID
	UID, PID   uint32
}

func (o Origin) appendTo(b []byte) []byte {
	addr := o.Addr[:min(len(o.Addr), math.MaxUint8)]
	b = append(append(b, byte(len(addr))), addr...)
	var hasProcess byte
	if o.HasProcess {
		hasProcess = 1
	}
	b = binary.BigEndian.AppendUint32(append(b, hasProcess), o.UID)
	return binary.BigEndian.AppendUint32(b, o.PID)
}

func (d *decoder) origin() (o Origin) {
	o.Addr = d.text(d.uint(1), math.MaxUint8)
	o.HasProcess = d.uint(1) != 0
	o.UID = uint32(d.uint(4))
	o.PID = uint32(d.uint(4))
	return o
}
