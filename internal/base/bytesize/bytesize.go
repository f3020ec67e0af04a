// Package bytesize formats numbers of bytes for people.
package bytesize

import "fmt"

// Format returns n in the largest binary unit up to TiB that it reaches, such as "512 B" or
// "1.5 GiB".
func Format(n int64) string {
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	size, units := float64(n)/1024, "KMGT"
	for size >= 1024 && len(units) > 1 {
		size, units = size/1024, units[1:]
	}
	return fmt.Sprintf("%.1f %ciB", size, units[0])
}
