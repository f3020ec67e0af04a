package testenv

import (
	"flag"
	"strconv"
)

// DefaultParallel lets n parallel tests run at once, unless -parallel is given. Go's default is the
// number of cores, which does not suit tests that mostly wait for processes. TestMain calls it.
func DefaultParallel(n int) {
	if err := flag.Set("test.parallel", strconv.Itoa(n)); err != nil {
		panic(err)
	}
	flag.Parse()
}
