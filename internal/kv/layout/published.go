package layout

import "repld/wal"

// NotePublished names a channel on which the record has a message or a keyspace event: 1 for a
// shard channel, or else 0 · name. Without these fields it stands for any channel. The message
// itself is never logged. Releases up to 0.8.0 do not write this note, and 0.9.0 not for events.
const NotePublished = 'n'

// Channel is the channel of a [NotePublished].
type Channel struct {
	Name  string
	Shard bool
}

// Note encodes c.
func (c Channel) Note() []byte {
	var shard byte
	if c.Shard {
		shard = 1
	}
	return append([]byte{NotePublished, shard}, c.Name...)
}

// ReadChannels returns the channels on which a record has published. complete is false if it does
// not name all of them.
func ReadChannels(r wal.Record) (channels []Channel, complete bool, err error) {
	if r.Kind != wal.KindEffects2 {
		return nil, true, nil
	}
	p, err := parseEffects2(r.Payload)
	if err != nil {
		return nil, false, err
	}
	for note := range p.eachAnnotation() {
		switch {
		case note[0] != NotePublished:
		case len(note) == 1:
			return nil, false, nil
		default:
			channels = append(channels, Channel{Name: string(note[2:]), Shard: note[1] == 1})
		}
	}
	return channels, true, nil
}
