// Package link carries commands from a standby to the active, and their replies back.
package link
