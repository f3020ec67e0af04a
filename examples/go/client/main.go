// Command client increments a counter with package repld/client.
//
//	client socket|sentinel
package main

import (
	"context"
	"flag"
	"fmt"
	"log"

	"repld/client"
	"repld/examples/go/settings"
)

func main() {
	flag.Parse()
	c, err := settings.NewClient(flag.Arg(0))
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	// Do retries during a failover. The id prevents a second increment.
	visits, err := c.Do(context.Background(), client.NewID(), "INCR", "visits")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("visits:", visits)
}
