// Package acl parses Redis ACL rules, from a file or from ACL SETUSER, and checks which commands,
// keys and channels a user may access. Package users describes how a group stores and distributes
// the users of ACL SETUSER.
package acl
