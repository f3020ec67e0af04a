package keyrestore

import "repld/internal/operate/admin"

// keyFacts is what is known about a key that may return.
type keyFacts struct {
	expired   bool // the earlier value has expired
	exists    bool
	same      bool // it has the earlier value and TTL
	changed   bool // since the start
	returned  bool // an earlier attempt or another run has written it
	unrelated bool // the mistake is a removal of other keys
}

// decide returns what happens to a key.
func decide(f keyFacts, replace bool) admin.KeyVerdict {
	switch {
	case f.returned:
		return admin.KeyReturned
	case f.expired:
		return admin.KeyExpired
	case f.same:
		return admin.KeySame
	case f.unrelated:
		return admin.KeyUnrelated
	case f.changed && f.exists:
		return admin.KeyWritten
	case f.changed:
		return admin.KeyDeleted
	case !f.exists:
		return admin.KeyRestored
	case replace:
		return admin.KeyReplaced
	}
	return admin.KeyDiffers
}
