package resp

import "strconv"

// FormatInt is v as ParseInt reads it.
func FormatInt(v int64) string { return strconv.FormatInt(v, 10) }
