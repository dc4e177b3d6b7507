// Command web is the service that the demo and the end-to-end suites deploy. It is a small HTTP
// server that reports its version and host name, and can be configured to fail. It reads these
// environment variables:
//
//	PORT               port to listen on (default 8080)
//	MESSAGE            first line of the response (default "hello")
//	MESSAGE_FILE       file with the first line; overrides MESSAGE
//	VERSION            set by the image; included in the response
//	START_DELAY        seconds to wait before listening (default 0)
//	UNHEALTHY          if "yes", /healthz always returns 503
//	FAIL_HEALTH_AFTER  seconds after which /healthz returns 503
//	EXIT_AFTER         seconds after which the process exits
//	EXIT_CODE          exit status for EXIT_AFTER (default 1)
//
// "web -probe URL" sends one request and exits with 0 if the status is 200. It serves as the health
// check for an image without a shell.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

func main() {
	if len(os.Args) == 3 && os.Args[1] == "-probe" {
		os.Exit(probe(context.Background(), os.Args[2]))
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	code, err := run(ctx, os.Getenv)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "web:", err)
	}
	os.Exit(code)
}

func probe(ctx context.Context, url string) int {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		fmt.Println(resp.Status)
		return 1
	}
	return 0
}

// run serves until ctx is done or EXIT_AFTER has passed, and returns the exit status.
func run(ctx context.Context, env func(string) string) (int, error) {
	if !wait(ctx, seconds(env, "START_DELAY", 0)) {
		return 0, nil
	}
	srv := &http.Server{
		Addr:              ":" + or(env("PORT"), "8080"),
		Handler:           handler(env, time.Now()),
		ReadHeaderTimeout: 5 * time.Second,
	}
	served := make(chan error, 1)
	go func() { served <- srv.ListenAndServe() }()
	fmt.Printf("web %s listens on %s\n", env("VERSION"), srv.Addr)

	code := 0
	select {
	case err := <-served:
		return 1, fmt.Errorf("serve: %w", err)
	case <-ctx.Done():
	case <-after(env):
		code = 1
		if n, err := strconv.Atoi(env("EXIT_CODE")); err == nil {
			code = n
		}
	}
	// Finish the requests in flight and refuse new ones.
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	if err := srv.Shutdown(grace); err != nil {
		return code, fmt.Errorf("shut down: %w", err)
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return code, fmt.Errorf("serve: %w", err)
	}
	fmt.Println("web stopped")
	return code, nil
}

func handler(env func(string) string, start time.Time) http.Handler {
	host, _ := os.Hostname()
	failAfter := seconds(env, "FAIL_HEALTH_AFTER", -1)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", func(w http.ResponseWriter, _ *http.Request) {
		message, err := message(env)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		_, _ = fmt.Fprintf(w, "%s\nversion %s\nhost %s\n", message, or(env("VERSION"), "0"), host)
	})
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		if env("UNHEALTHY") == "yes" || failAfter >= 0 && time.Since(start) >= failAfter {
			http.Error(w, "unhealthy on request", http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintln(w, "ok")
	})
	return mux
}

// message returns the first line of the response, from MESSAGE_FILE or MESSAGE.
func message(env func(string) string) (string, error) {
	file := env("MESSAGE_FILE")
	if file == "" {
		return or(env("MESSAGE"), "hello"), nil
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("read the message: %w", err)
	}
	return string(data), nil
}

// after returns a channel that fires when EXIT_AFTER has passed, or nil if it is unset.
func after(env func(string) string) <-chan time.Time {
	if d := seconds(env, "EXIT_AFTER", -1); d >= 0 {
		return time.After(d)
	}
	return nil
}

// wait sleeps for d. It returns false if ctx is done first.
func wait(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}

// seconds parses an environment variable as a possibly fractional number of seconds.
func seconds(env func(string) string, name string, unset time.Duration) time.Duration {
	f, err := strconv.ParseFloat(env(name), 64)
	if err != nil {
		return unset
	}
	return time.Duration(f * float64(time.Second))
}

func or(s, fallback string) string {
	if s == "" {
		return fallback
	}
	return s
}
