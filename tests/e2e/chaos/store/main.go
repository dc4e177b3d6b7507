// Command store is the stateful workload of the chaos suite. It keeps a list of records in
// /data/records, one per line, and serves it on port 8080:
//
//	POST /records       appends the body, syncs the file, and responds with "stored POSITION"
//	PUT  /failing/true  makes all writes fail, until the next PUT
//	GET  /records       responds with the line "records", followed by all records
//
// Positions start at 0. The process counts them in memory, so two processes return the same position
// for different records, even if they share the file.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	path          = "/data/records"
	maxRecordSize = 256
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "store:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	s, err := open()
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /records", s.appendRecord)
	mux.HandleFunc("GET /records", s.listRecords)
	mux.HandleFunc("PUT /failing/{value}", func(w http.ResponseWriter, r *http.Request) {
		s.failing.Store(r.PathValue("value") == "true")
		fmt.Fprintln(w, "set")
	})
	server := &http.Server{Addr: ":8080", Handler: mux, ReadHeaderTimeout: time.Minute}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return server.Close()
	}
}

// store is the open file of records.
type store struct {
	failing atomic.Bool

	mu    sync.Mutex // guards the fields below
	file  *os.File
	count int   // number of complete records
	size  int64 // total length of the complete records, in bytes
}

// open opens or creates the file. An incomplete last line is overwritten by the next record.
func open() (*store, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(file)
	if err != nil {
		return nil, err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	s := &store{file: file, count: bytes.Count(data, []byte("\n")), size: int64(bytes.LastIndexByte(data, '\n') + 1)}
	return s, errors.Join(dir.Sync(), dir.Close())
}

func (s *store) appendRecord(w http.ResponseWriter, r *http.Request) {
	if s.failing.Load() {
		http.Error(w, "the store is failing", http.StatusInternalServerError)
		return
	}
	record, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRecordSize))
	if err != nil || bytes.ContainsRune(record, '\n') {
		http.Error(w, "the record must be one short line", http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := s.file.WriteAt(append(record, '\n'), s.size)
	if err == nil {
		err = s.file.Sync()
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
		return
	}
	fmt.Fprintf(w, "stored %d\n", s.count)
	s.count++
	s.size += int64(n)
}

func (s *store) listRecords(w http.ResponseWriter, _ *http.Request) {
	s.mu.Lock()
	data, err := os.ReadFile(path)
	s.mu.Unlock()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	fmt.Fprintf(w, "records\n%s", data)
}
