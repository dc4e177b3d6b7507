package ingress

import (
	"context"
	"errors"
	"io"
	"net/http"
)

// responseBody calls release when the response body is closed. It can also count the response once its body begins, because
// a service may send status 200 and then hang.
type responseBody struct {
	io.ReadCloser
	release   func()
	server    *Server
	uncounted *exchange // nil if the response has been counted
}

func (b *responseBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 || errors.Is(err, io.EOF) {
		b.count(nil)
	} else if err != nil {
		b.count(err)
	}
	return n, err
}

func (b *responseBody) Close() error {
	err := b.ReadCloser.Close()
	b.count(nil)
	b.release()
	return err
}

// count records the result of the first read.
func (b *responseBody) count(err error) {
	x := b.uncounted
	if x == nil {
		return
	}
	b.uncounted = nil
	switch waited := x.last.waiting.remove(x, b.server.options.Now()); {
	case err == nil:
		b.server.countResponse(x, http.StatusOK)
	case errors.Is(err, context.Canceled):
		b.server.countDeparture(x, waited)
	default:
		b.server.countResponse(x, http.StatusBadGateway)
	}
}
