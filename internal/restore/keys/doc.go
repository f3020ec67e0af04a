// Package keys is the procedure of replctl restore --keys (R37). It finds the mistake in all
// groups, has each active restore its keys, and reports what is not as it would be without the
// mistake. Package keyrestore has the steps on the active, and the rule that names a key.
package keys
