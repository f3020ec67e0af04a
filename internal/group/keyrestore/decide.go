package keyrestore

import "repld/internal/operate/admin"

// keyFacts is what is known about a key of the target.
type keyFacts struct {
	expired bool // the target's value has expired
	exists  bool
	same    bool // it has the target's value and TTL
	changed bool // since the start
}

// decide returns what happens to a key.
func decide(f keyFacts, replace bool) admin.KeyVerdict {
	switch {
	case f.expired:
		return admin.KeyExpired
	case f.same:
		return admin.KeySame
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
