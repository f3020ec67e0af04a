// Package zsets executes the commands on sorted sets.
package zsets
