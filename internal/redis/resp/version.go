package resp

import (
	"strconv"
	"strings"
)

// DefaultRedisVersion is the version of Redis that repld reports unless configured otherwise.
const DefaultRedisVersion = "7.4.0"

// VersionNumber converts "major.minor.patch" to 0xMMmmpp. It returns 0 for any other text.
func VersionNumber(version string) (number int) {
	parts := strings.Split(version, ".")
	for _, part := range parts {
		n, err := strconv.ParseUint(part, 10, 8)
		if err != nil || len(parts) != 3 {
			return 0
		}
		number = number<<8 | int(n)
	}
	return number
}
