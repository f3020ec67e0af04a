// Package protocol declares the messages, marks and admin operations of a reshard. Package reshard
// describes and implements the protocol; replctl needs only these declarations.
package protocol
