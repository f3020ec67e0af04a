package resp

import "strconv"

// FormatInt formats v in the form that ParseInt accepts.
func FormatInt(v int64) string { return strconv.FormatInt(v, 10) }
