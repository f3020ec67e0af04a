// Package acl parses Redis ACL files and checks which commands, keys and channels a user may
// access.
package acl
