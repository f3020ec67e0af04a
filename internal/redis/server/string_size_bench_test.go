//go:build integration

package server

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
)

// BenchmarkStringSizes measures commands whose cost must not depend on the length of the string.
func BenchmarkStringSizes(b *testing.B) {
	for _, size := range []int{100_000, 100_000_000} {
		_, path := startServer(b, Options{Backend: newFake(b)})
		p := dial(b, path)
		value := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // cannot fail
		if reply := p.args("SET", "k", string(value)); reply != "+OK" {
			b.Fatal(reply)
		}
		run := func(command string, args func(i int) string) {
			b.Run(fmt.Sprintf("%s/%d", command, size), func(b *testing.B) {
				for i := 0; b.Loop(); i++ {
					if reply := p.do(command + " k" + args(i)); reply[0] != ':' {
						b.Fatal(reply)
					}
				}
			})
		}
		run("SETBIT", func(i int) string { return fmt.Sprintf(" %d %d", rand.IntN(8*size), i%2) })
		run("APPEND", func(int) string { return " x" })
		run("EXISTS", func(int) string { return "" })
		run("EXPIRE", func(i int) string { return " " + strconv.Itoa(10_000+i) })
	}
}
