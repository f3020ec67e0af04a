// Command embed is a service that is its own replicated store. Each copy runs a repld node, and
// counts visits over HTTP.
//
//	embed --config repld.yml [--listen 127.0.0.1:8080]
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"repld/client"
	"repld/server"
)

func main() {
	config := flag.String("config", "repld.yml", "configuration of the node")
	listen := flag.String("listen", "127.0.0.1:8080", "address for HTTP")
	flag.Parse()
	if err := run(*config, *listen); err != nil {
		log.Fatal(err)
	}
}

// run serves until a signal, or until the node or the HTTP server fails.
func run(config, listen string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	running, stopNode := context.WithCancel(context.Background())
	defer stopNode()
	ignoreSignals := context.AfterFunc(ctx, stopNode) // the start may wait for other nodes
	node, err := server.Start(running, server.Options{ConfigFile: config})
	if err != nil {
		return err
	}
	options := node.ClientOptions()
	if len(options.Addrs) == 0 { // a witness only votes
		return node.Wait()
	}
	store, err := client.New(options)
	if err != nil {
		stopNode()
		return errors.Join(err, node.Wait())
	}
	defer store.Close()

	// From here on, requests need the node, so it must stop after them.
	ignoreSignals()
	web := &http.Server{Addr: listen, Handler: visits(store), ReadTimeout: 10 * time.Second}
	ended := make(chan error, 1)
	go func() {
		ended <- serve(ctx, web)
		stopNode()
	}()
	return errors.Join(node.Wait(), web.Close(), <-ended)
}

// serve runs web until it fails or is closed, or until ctx ends and its requests are answered.
func serve(ctx context.Context, web *http.Server) error {
	ended := make(chan error, 1)
	go func() { ended <- web.ListenAndServe() }()
	select {
	case err := <-ended:
		if errors.Is(err, http.ErrServerClosed) {
			return nil
		}
		return err
	case <-ctx.Done():
		drain, cancel := context.WithTimeout(context.Background(), 15*time.Second)
		defer cancel()
		return web.Shutdown(drain)
	}
}

// visits counts each PUT /visits/ID once, even if it is repeated on another copy. GET /visits
// returns the count.
func visits(store *client.Client) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /visits/{id}", func(w http.ResponseWriter, r *http.Request) {
		count, err := store.Do(r.Context(), r.PathValue("id"), "INCR", "visits")
		reply(w, count, err)
	})
	mux.HandleFunc("GET /visits", func(w http.ResponseWriter, r *http.Request) {
		count, err := store.Read(r.Context(), "GET", "visits")
		if errors.Is(err, client.ErrNil) {
			count, err = 0, nil
		}
		reply(w, count, err)
	})
	return mux
}

func reply(w http.ResponseWriter, count any, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, count)
}
