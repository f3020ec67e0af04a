package doze

// Public option structs have a field of type *Bell. The package path, the type name and these
// method names are therefore part of the released API.

// Ring is the former name of Wake.
func (b *Bell) Ring() { b.Wake() }

// Rung is the former name of ConsumeWake.
func (b *Bell) Rung() bool { return b.ConsumeWake() }

// Will is the former name of MarkIdle.
func (b *Bell) Will() { b.MarkIdle() }

// Doze is the former name of SetQuiesced.
func (b *Bell) Doze(on bool) { b.SetQuiesced(on) }

// Willing is the former name of Idle.
func (b *Bell) Willing() bool { return b.Idle() }

// Dozing is the former name of Quiesced.
func (b *Bell) Dozing() bool { return b.Quiesced() }

// Listen is the former name of OnChange.
func (b *Bell) Listen(notify func(quiesced bool)) { b.OnChange(notify) }
