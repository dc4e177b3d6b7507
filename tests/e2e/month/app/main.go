// Command app is the application of suite month. It reads these environment variables:
//
//	BUILD     set by the image
//	MESSAGE   a setting that releases change
//	FAULT     "crash" exits at the start, "migration" first deletes orders, "unhealthy" fails every request,
//	          "articles" fails GET /article, "silent" never responds to it, and "orders" fails every fourth order
//	DATABASE  a PostgreSQL URL; if set, the application takes orders, and needs a volume at /data
//
// GET / returns the build, the message, the host name and a random ID of the process. POST /crash ends the
// process. After POST /hang, every request fails, including the healthcheck "app probe". After POST /drop,
// every request loses its connection instead.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"
)

func main() {
	run := serve
	if len(os.Args) > 1 {
		run = probe
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "app:", err)
		os.Exit(1)
	}
}

func serve(ctx context.Context) error {
	if os.Getenv("FAULT") == "crash" {
		return errors.New("this release crashes")
	}
	if os.Getenv("FAULT") == "migration" {
		return failMigration(ctx, os.Getenv("DATABASE"))
	}
	host, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("read the host name: %w", err)
	}
	fmt.Println("starting build", os.Getenv("BUILD"))
	var hung, drops atomic.Bool
	hung.Store(os.Getenv("FAULT") == "unhealthy")
	process, failed := rand.Text(), make(chan error, 2)

	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, os.Getenv("BUILD"), os.Getenv("MESSAGE"), host, process)
	})
	mux.HandleFunc("GET /article", func(w http.ResponseWriter, r *http.Request) {
		switch os.Getenv("FAULT") {
		case "articles":
			w.WriteHeader(http.StatusInternalServerError)
		case "silent":
			<-r.Context().Done()
		}
	})
	mux.HandleFunc("POST /crash", func(http.ResponseWriter, *http.Request) { failed <- errors.New("crashed on request") })
	mux.HandleFunc("POST /hang", func(http.ResponseWriter, *http.Request) { hung.Store(true) })
	mux.HandleFunc("POST /drop", func(http.ResponseWriter, *http.Request) { drops.Store(true) })
	if url := os.Getenv("DATABASE"); url != "" {
		if err := handleOrders(mux, url); err != nil {
			return err
		}
	}
	server := &http.Server{Addr: ":8080", ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if drops.Load() {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_ = conn.Close()
			}
			return
		}
		if hung.Load() {
			http.Error(w, "hung", http.StatusInternalServerError)
			return
		}
		mux.ServeHTTP(w, r)
	})}
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err = <-failed:
	case <-ctx.Done():
	}
	return errors.Join(err, server.Shutdown(context.WithoutCancel(ctx)))
}

func probe(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:8080/", nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}
