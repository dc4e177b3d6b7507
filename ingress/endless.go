package ingress

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
)

// streamKind classifies responses that may stay open indefinitely.
type streamKind int

const (
	finiteResponse streamKind = iota
	// eventStream is a stream of server-sent events that the client reopens when it is closed.
	eventStream
	// possibleStream may be endless, but may also be a download. It is closed only if held requests wait for its replica to stop.
	possibleStream
)

// streamKindOf classifies the response to a request. An event stream in response to a POST, such as the output of a language
// model, is finite.
func streamKindOf(r *http.Request, response *http.Response) streamKind {
	if response.ContentLength >= 0 {
		return finiteResponse
	}
	if isGRPC(r) {
		return possibleStream
	}
	mediaType, _, _ := strings.Cut(response.Header.Get("Content-Type"), ";")
	if r.Method == http.MethodGet {
		switch strings.ToLower(strings.TrimSpace(mediaType)) {
		case "text/event-stream":
			return eventStream
		case "application/x-ndjson", "application/ndjson", "application/jsonl", "application/stream+json", "multipart/x-mixed-replace":
			return possibleStream
		}
	}
	return finiteResponse
}

// endlessBody is the body of a streamed response. The ingress closes it when its replica stops.
type endlessBody struct {
	io.ReadCloser
	kind    streamKind
	backend *backend
	cancel  context.CancelFunc // aborts the request to the replica
	release func()
	ended   atomic.Bool
}

func newEndlessBody(b *backend, body io.ReadCloser, kind streamKind, cancel context.CancelFunc, release func()) *endlessBody {
	e := &endlessBody{ReadCloser: body, kind: kind, backend: b, cancel: cancel, release: release}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.streams == nil {
		b.streams = map[*endlessBody]struct{}{}
	}
	b.streams[e] = struct{}{}
	return e
}

// Read implements io.Reader. After end, an event stream returns io.EOF. Any other stream is aborted, so that the client
// does not mistake it for a complete response.
func (e *endlessBody) Read(p []byte) (int, error) {
	n, err := e.ReadCloser.Read(p)
	switch {
	case err == nil || errors.Is(err, io.EOF) || !e.ended.Load():
		return n, err
	case e.kind == eventStream:
		return n, io.EOF
	}
	return n, errEnded
}

func (e *endlessBody) end() {
	e.ended.Store(true)
	e.cancel()
}

// Close implements io.Closer.
func (e *endlessBody) Close() error {
	e.backend.mu.Lock()
	delete(e.backend.streams, e)
	e.backend.mu.Unlock()
	err := e.ReadCloser.Close()
	e.release()
	return err
}

// endStreams closes the event streams of a replica. If requests are held until the replica has stopped, it closes the other
// streams too.
func (s *Server) endStreams(replica string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.backends {
		if b.replica != replica {
			continue
		}
		b.mu.Lock()
		for e := range b.streams {
			if e.kind == eventStream || s.table.Load().awaitsReplica(b.service) {
				e.end()
			}
		}
		b.mu.Unlock()
	}
}
