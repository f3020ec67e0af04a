//go:build !amd64

package bitmap

func onesInBlocks(b []byte) (n int, rest []byte) { return 0, b }
