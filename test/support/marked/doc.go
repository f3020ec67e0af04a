// Package marked writes and deletes values that contain a marker, and searches files for it.
package marked
