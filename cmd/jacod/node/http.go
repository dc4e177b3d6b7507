package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cmd/jacod/dashboard"
)

// httpDeps holds the data sources of the HTTP port. All fields are required.
type httpDeps struct {
	name    string
	version string
	// status returns nil until the node belongs to a cluster.
	status func() *cluster.Status
	// repairs returns the number of recorded mesh and firewall repairs.
	repairs func() uint64
	// notReady returns why the node cannot run replicas, or "" if it can.
	notReady func() string
	webhook  http.Handler
	edge     prometheus.Gatherer // the edge's metrics
	pages    *dashboard.Dashboard
}

// newHTTPHandler serves health, metrics, the webhook and the dashboard on the loopback port.
func newHTTPHandler(p httpDeps) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), &statusCollector{p.status, p.repairs})
	info := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "jaco_info", Help: "Always 1; the version and name of this node.",
		ConstLabels: prometheus.Labels{"version": p.version, "node": p.name},
	}, func() float64 { return 1 })
	registry.MustRegister(info)

	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if reason := p.notReady(); reason != "" {
			http.Error(w, reason, http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})
	mux.Handle("GET /metrics", promhttp.HandlerFor(prometheus.Gatherers{registry, p.edge}, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError}))
	mux.Handle("/webhook", p.webhook)
	p.pages.Register(mux)
	return mux
}

// serveHTTP serves until ctx ends, and then gives running requests one second to finish.
func serveHTTP(ctx context.Context, listener net.Listener, handler http.Handler, logger *slog.Logger) error {
	server := &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       15 * time.Second,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
	}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		return fmt.Errorf("serve http on %s: %w", listener.Addr(), err)
	case <-ctx.Done():
	}
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if err := server.Shutdown(stop); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("stop http on %s: %w", listener.Addr(), err)
	}
	if err := <-failed; !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve http on %s: %w", listener.Addr(), err)
	}
	return nil
}
