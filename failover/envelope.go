package failover

import "repld/internal/base/envelope"

// The kinds of envelope that this package stores. See doc.go for the layout.
var (
	slotMagic    = envelope.Magic{'R', 'P', 'E', '1'}
	tokenMagic   = envelope.Magic{'R', 'P', 'T', '1'}
	membersMagic = envelope.Magic{'R', 'P', 'M', '1'}
	intentMagic  = envelope.Magic{'R', 'P', 'I', '1'}
	ownerMagic   = envelope.Magic{'R', 'P', 'O', '1'}
)
