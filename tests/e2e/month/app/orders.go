package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	receiptsFile = "/data/receipts"
	queryTimeout = time.Minute
	// connectTimeout limits the wait for a database whose machine has died.
	connectTimeout = 15 * time.Second
)

// orders stores each order as a row in the database, and as a line in receiptsFile.
type orders struct {
	url      string
	receipts *os.File
	received atomic.Int64

	mu   sync.Mutex // guards conn
	conn *pgx.Conn
}

// handleOrders adds the shop's routes. It fails if another process is using the volume.
func handleOrders(mux *http.ServeMux, url string) error {
	receipts, err := os.OpenFile(receiptsFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o644)
	if err != nil {
		return err
	}
	if err := syscall.Flock(int(receipts.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return fmt.Errorf("lock %s: %w", receiptsFile, err)
	}
	o := &orders{url: url, receipts: receipts}
	mux.HandleFunc("POST /orders/{number}", o.place)
	mux.HandleFunc("GET /orders", func(w http.ResponseWriter, r *http.Request) {
		o.respond(w, r, "SELECT coalesce(string_agg(n::text, ' '), '') FROM rows")
	})
	mux.HandleFunc("GET /brands/{id}", func(w http.ResponseWriter, r *http.Request) {
		o.respond(w, r, "SELECT name FROM brands WHERE id::text = $1", r.PathValue("id"))
	})
	mux.HandleFunc("GET /receipts", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, receiptsFile) })
	return nil
}

// failMigration deletes every second order, and returns an error.
func failMigration(ctx context.Context, url string) error {
	o := &orders{url: url}
	deleted, err := o.query(ctx, "WITH d AS (DELETE FROM rows WHERE n % 2 = 0 RETURNING n) SELECT count(*)::text FROM d")
	if err != nil {
		return err
	}
	return fmt.Errorf("the migration has failed after %s rows", deleted)
}

// place writes the receipt first, so that an order that arrives twice has two receipts.
func (o *orders) place(w http.ResponseWriter, r *http.Request) {
	number := r.PathValue("number")
	if os.Getenv("FAULT") == "orders" && o.received.Add(1)%4 == 0 {
		fmt.Fprintln(os.Stderr, "the order was refused:", number)
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	if _, err := fmt.Fprintln(o.receipts, number); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	o.respond(w, r, "INSERT INTO rows VALUES ($1) RETURNING n::text", number)
}

// respond answers a request with the single value of a statement, or with status 404 if there is no row.
func (o *orders) respond(w http.ResponseWriter, r *http.Request, statement string, args ...any) {
	value, err := o.query(r.Context(), statement, args...)
	if errors.Is(err, pgx.ErrNoRows) {
		http.NotFound(w, r)
		return
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	fmt.Fprint(w, value)
}

func (o *orders) query(ctx context.Context, statement string, args ...any) (value string, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.connect(ctx); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = o.conn.QueryRow(ctx, statement, args...).Scan(&value)
	return value, err
}

// connect replaces the connection unless it works.
func (o *orders) connect(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if o.conn == nil || o.conn.Ping(ctx) != nil {
		o.conn, err = pgx.Connect(ctx, o.url)
	}
	return err
}
