// Package aclfile edits client.acl_file. A user in that file hides a replicated user of the same
// name that release 0.9.0 has stored, so a rotation and a restore both take lines out of it.
//
// The file is replaced atomically. It keeps its other lines, its mode, its owner and any symbolic
// link to it. A file that its owner may not write is left alone.
package aclfile
