// Package restore makes a data directory from an archive: as it was last, or as it was at a given moment.
package restore
