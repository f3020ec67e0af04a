// Package keychange translates a record of the log, which holds writes of rows, into changes of
// keys. The change feed, Redis replicas, salvage and the export of diverged records all read the
// log through it.
//
// Three facts make rows alone misleading:
//
//   - The rows of a collection belong to an id, not to a key. RENAME and MOVE give the id to
//     another key and write no element.
//   - A record may write rows of a collection and then delete or replace its key.
//   - The chunks of a long string are written before any key holds them, and none may ever do so.
package keychange
