// Package inspect reads the files of a node or an archive without a running node, for replctl.
//
// [Verify] checks a data directory, a copy of a state or an archive. [DecodeRecord] turns a record
// of the log into changes of keys, and [ListDiverged] finds quarantined records.
//
// # Guarantees
//
//   - Nothing in the inspected directory or archive is changed, not even by a repair that a start
//     would make. A state is rebuilt only in a temporary directory.
//   - Files are read with the node's own decoders, so a directory passes only if a node could start
//     on it.
//   - A check that could not run, such as that of a running node's state, has the verdict
//     [VerdictUnknown]. It never counts as passed or as damage.
package inspect
