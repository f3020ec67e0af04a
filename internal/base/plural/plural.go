// Package plural puts a number before an English noun.
package plural

import "fmt"

// Count formats n with a noun that takes an s in the plural, such as "2 records".
func Count[N ~int | ~int64 | ~uint64](n N, one string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %ss", n, one)
}
