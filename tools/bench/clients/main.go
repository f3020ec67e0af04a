// Command clients uses a Go library as its users do, for test/clients: clients LIBRARY ADDRESS…. It counts until standard input ends, and prints "ok N", ever higher, or "err REASON".
package main

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"
)

// counting makes a function that counts on by one, and tells the new number as soon as it is sure.
var counting = map[string]func(addrs []string) (func(tell func(int64)) error, error){
	"redis_rate": allowances,
	"redsync":    locked,
	"rueidis":    increments,
}

func main() {
	library, addrs := os.Args[1], os.Args[2:]
	switch library {
	case "asynq":
		jobs(addrs[0])
		return
	case "asynq-speed":
		n, err := strconv.Atoi(addrs[1])
		if err == nil {
			err = asynqSpeed(addrs[0], n, len(addrs) > 2)
		}
		if err != nil {
			panic(err)
		}
		return
	}
	count, err := counting[library](addrs)
	if err != nil {
		panic(err)
	}
	workers := 1
	if library == "redsync" {
		workers = 2 // of whom one has the lock
	}
	for range workers {
		go func() {
			for {
				if err := count(func(n int64) { fmt.Println("ok", n) }); err != nil {
					fmt.Println("err", strings.ReplaceAll(err.Error(), "\n", " "))
					time.Sleep(20 * time.Millisecond)
				}
			}
		}()
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
}
