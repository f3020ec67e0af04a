package writelimit

import "errors"

// Limit is one limit on writes.
type Limit uint8

// The limits. docs/reference/limits.md has their values.
const (
	KeyLength Limit = iota
	NameLength
	Arguments
	ArgumentBytes
	RecordRows
	RecordBytes
	TransactionBytes
	ReplyBytes
	StoredReply
	ScriptTime
	ScriptMemory
	Memory
	DataSize
	DiskSpace
	DocumentSize
	DocumentDepth
	PathWork
	limitCount
)

var descriptions = [limitCount]struct{ name, remedy string }{
	KeyLength:        {"key_length", "use keys of at most 64 KiB"},
	NameLength:       {"name_length", "use names of at most 64 KiB"},
	Arguments:        {"arguments", "split the command"},
	ArgumentBytes:    {"client.max_bulk", "raise it, or store smaller values"},
	RecordRows:       {"limits.write_rows", "raise it, or split the write"},
	RecordBytes:      {"record_size", "split the write"},
	TransactionBytes: {"transaction_size", "split the transaction"},
	ReplyBytes:       {"client.output_limit", "raise it, or ask for less at a time"},
	StoredReply:      {"stored_reply_size", "ask for less in one REPLD.ONCE"},
	ScriptTime:       {"limits.script", "raise it, or do less in one script"},
	ScriptMemory:     {"script_memory", "keep less data in one script"},
	Memory:           {"limits.memory", "raise it, or split the write"},
	DataSize:         {"limits.size", "raise it, or delete keys"},
	DiskSpace:        {"disk.reserve", "free up disk space"},
	DocumentSize:     {"document_size", "split the document into several keys"},
	DocumentDepth:    {"document_depth", "nest the document less deeply"},
	PathWork:         {"path_work", "use a more specific path"},
}

// String returns the limit's setting, or a name without a dot if the limit is fixed. It is the
// label of a metric, and must not change.
func (l Limit) String() string { return descriptions[l].name }

// Remedy returns what makes a refused write succeed.
func (l Limit) Remedy() string { return descriptions[l].remedy }

// Mark returns an [*Error] that wraps err, and has the same text.
func (l Limit) Mark(err error) error { return &Error{Limit: l, err: err} }

// Error is an error that a limit has caused.
type Error struct {
	Limit Limit
	// Inner is the command inside a script or transaction that has reached the limit, or "".
	Inner string
	err   error
}

// Error implements error.
func (e *Error) Error() string { return e.err.Error() }

// Unwrap returns the error that was marked.
func (e *Error) Unwrap() error { return e.err }

// Find returns the [*Error] in err's chain, or nil.
func Find(err error) *Error {
	e, _ := errors.AsType[*Error](err)
	return e
}

// WithInner sets [Error.Inner] on a marked error that lacks it. It returns any other as it is.
func WithInner(err error, command string) error {
	if e := Find(err); e != nil && e.Inner == "" {
		return &Error{Limit: e.Limit, Inner: command, err: err}
	}
	return err
}
