// Package acl reads files of users in the words of Redis, and says what each may do.
package acl
