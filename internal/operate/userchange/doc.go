// Package userchange rotates the password of a user in all groups, through an admin socket.
//
// A rotation adds the new password, and later removes the others once no connection uses them. A
// user of the ACL file first becomes a replicated user: every group stores its definition, and only
// then each node removes its line. Both definitions are equal meanwhile, so no client notices, and
// an interrupted rotation can be repeated.
//
// The stored definition overrides the lines at once. They are removed all the same, because release
// 0.9.0 gives them precedence.
package userchange
