package keyrestore

import "repld/internal/operate/admin"

// losses is a set of the ways in which a key may differ from what it would be without the mistake.
type losses uint8

const (
	lostInSeries losses = 1 << iota // a value that does not return, by a match of the series
	lostValue                       // a value, by any other deletion that counts
	lostElements                    // elements, by a deletion that counts
	lostAgain                       // it has had more than one of the above
	mayBeTaken                      // a client may have taken from the value that returns
	unnoted                         // one of the above is in doubt, for lack of a note
	// Writes that the returning value lacks were removed. For the second, that or the last of them
	// matches a --before like 'SET k'.
	lostWrites
	lostMatchedWrites
)

// account has all that the log says about a selected key, until the end of the run.
type account struct {
	fate
	since   sinceStart
	verdict admin.KeyVerdict // "" if the run has no value of the key
	routine bool             // the operator has given --routine
}

// problem is the rule behind the exit code 0. It returns the verdict under which the report must
// name the key, or "" if the key is as it would be without the mistake.
func (a account) problem() admin.KeyVerdict {
	l := a.Losses | a.since.Losses
	if a.routine {
		l &^= lostValue | lostElements
	}
	// The writes that it had at the start have expired, even if no record says so yet.
	if (a.verdict == admin.KeyRestored || a.since.Expired) && a.Unsaved == goodWrites && !a.Returned {
		l |= lostWrites
	}
	switch v := a.verdict; {
	case v == admin.KeyDiffers, v == admin.KeyWritten, v == admin.KeyDeleted:
		return v
	case l&(lostInSeries|lostValue) != 0:
		return admin.KeyMissed
	case l&lostElements != 0:
		return admin.KeyShrunk
	case l&mayBeTaken != 0 && a.isBack():
		return admin.KeyEmptied
	case l&lostMatchedWrites != 0, l&lostWrites != 0 && (a.isBack() || v == admin.KeySame):
		return admin.KeyOutdated
	}
	return ""
}

// isBack reports whether the key has got its earlier value back.
func (a account) isBack() bool {
	v := a.verdict
	return v == admin.KeyRestored || v == admin.KeyReplaced || v == admin.KeyReturned ||
		(v == admin.KeySame && a.isRemoved())
}
