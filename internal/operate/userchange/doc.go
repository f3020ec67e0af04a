// Package userchange rotates the password of a user in all groups, through an admin socket.
//
// A rotation adds the new password, and later removes the others once no connection uses them. A
// user of the ACL file first becomes a replicated user: every group stores its definition, and only
// then each node removes its line. Both definitions are equal meanwhile, so no client notices, and
// an interrupted rotation can be repeated.
//
// The file keeps its precedence, because a node that reaches no active could not know that a
// replicated user overrides it.
package userchange
