package secret

import (
	"slices"
	"strings"
)

// ForChild is an environment without the credentials of cloud stores: what a node needs for its archive is not for the programs that it runs.
func ForChild(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(kv string) bool {
		return strings.HasPrefix(kv, "AWS_") || strings.HasPrefix(kv, "MINIO_")
	})
}
