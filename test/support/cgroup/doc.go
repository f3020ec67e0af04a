// Package cgroup limits the memory of the processes that a test or benchmark starts.
package cgroup
