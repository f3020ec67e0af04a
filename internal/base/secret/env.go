package secret

import (
	"slices"
	"strings"
)

// ChildEnv returns environ without object store credentials. The node needs them for its archive,
// but must not pass them to the programs that it runs.
func ChildEnv(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(kv string) bool {
		return strings.HasPrefix(kv, "AWS_") || strings.HasPrefix(kv, "MINIO_") || strings.HasPrefix(kv, "AZURE_STORAGE_")
	})
}
