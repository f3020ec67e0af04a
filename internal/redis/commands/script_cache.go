package commands

import (
	"crypto/sha1" // as scripts are named

	"repld/internal/base/lru"
	"repld/internal/base/membudget"
	"repld/internal/kv"
	"repld/internal/redis/script"
)

const (
	// maxCodeBytes bounds the memory of the compiled scripts, and that of the compiled libraries.
	maxCodeBytes = 64 << 20
	// codeOverhead is the approximate memory of a cache entry with an empty script.
	codeOverhead = 512
)

// codeCache holds the scripts or libraries that were used last, by their SHA-1.
type codeCache[V interface{ size() script.Size }] struct {
	entries lru.Map[[sha1.Size]byte, V]
	size    script.Size // of all entries
}

func (c *codeCache[V]) get(sha [sha1.Size]byte) (V, bool) { return c.entries.Get(sha) }

func (c *codeCache[V]) put(sha [sha1.Size]byte, v V, limit int64) {
	c.remove(sha)
	c.entries.Put(sha, v, codeOverhead+v.size().Total())
	c.account(v, +1)
	for _, old, ok := c.entries.Evict(limit); ok; _, old, ok = c.entries.Evict(limit) {
		c.account(old, -1)
	}
}

func (c *codeCache[V]) remove(sha [sha1.Size]byte) {
	if old, ok := c.entries.Peek(sha); ok {
		c.entries.Delete(sha)
		c.account(old, -1)
	}
}

func (c *codeCache[V]) account(v V, sign int64) {
	c.size.Source += sign * v.size().Source
	c.size.Compiled += sign * v.size().Compiled
}

// codeLimit returns the size of each codeCache.
func (s *Scripts) codeLimit() int64 { return min(maxCodeBytes, s.Budget.Total()/32) }

func (s *Scripts) chargeCodeLocked() {
	if s.code.Account() == nil {
		s.code = s.Budget.Open(nil).NewCharge(membudget.Scripts)
	}
	s.code.Set(int(s.cache.size.Total() + s.libraries.size.Total()))
}

// Close returns the memory of the compiled code to the budget.
func (s *Scripts) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.chargeCodeLocked() // so that a later script finds a closed account
	s.code.Account().Close()
}

type cachedLibrary struct{ *script.Library }

func (b cachedLibrary) size() script.Size { return b.Size }

// cachedScript is a compiled script. It counts as loaded only while the state has the same
// ScriptsVersion, because another active may have removed it since.
type cachedScript struct {
	program *script.Program
	version kv.ScriptsVersion
	stored  bool // the script is known to be in the replicated state
	// local is set if a command that cannot write has brought the source, as EVAL_RO does. The
	// state may never have had the script, so evictions from the state do not concern it.
	local bool
}

func (k cachedScript) size() script.Size { return k.program.Size }

// lookup returns the cache entry of a script and reports whether it is still valid for v.
func (s *Scripts) lookup(v kv.View, sha [sha1.Size]byte) (k cachedScript, current bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k, ok := s.cache.get(sha)
	version := v.ScriptsVersion()
	k.stored = k.stored && k.version == version
	return k, ok && (k.version == version || k.local && k.version.Flushed == version.Flushed)
}

func (s *Scripts) addToCache(sha [sha1.Size]byte, k cachedScript) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cache.put(sha, k, s.codeLimit())
	s.chargeCodeLocked()
}

// forget removes a script from the cache.
func (s *Scripts) forget(sha [sha1.Size]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cache.remove(sha)
	s.chargeCodeLocked()
}

// loadProgram returns a compiled script, or nil if there is no such script. source is nil if the
// command has only the script's SHA-1.
func (c *Call) loadProgram(sha [sha1.Size]byte, source []byte) (_ *script.Program, err error) {
	s, local := c.Shared.Scripts, source != nil && c.Txn == nil
	k, current := s.lookup(c.View, sha)
	if current && (k.local || !local) {
		return k.program, nil
	}
	k.version, k.stored, k.local = c.View.ScriptsVersion(), false, local
	if source == nil {
		var ok bool
		if source, ok, err = c.View.Script(sha); !ok || err != nil {
			return nil, err
		}
	}
	if k.program == nil {
		if k.program, err = script.Compile(source); err != nil {
			return nil, &compileError{err}
		}
	}
	s.addToCache(sha, k)
	return k.program, nil
}
