package ingress

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// This file has a client and a service that work on the bytes of HTTP/1.1 and the frames of HTTP/2.
// net/http would normalize requests on both sides, and so hide differences.

type field struct{ name, value string }

// wireRequest is a request as it is sent or received.
type wireRequest struct {
	method, target, host string
	headers, trailers    []field
	body                 []byte
	chunked              bool   // the length is not announced
	scheme               string // HTTP/2 only; the default is "http"
}

// send sends a request on a new connection and returns the response's status. It uses TLS if
// settings is not nil.
func (r *wireRequest) send(address string, version int, settings *tls.Config) (int, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(4 * waitTimeout))
	if settings != nil {
		settings = settings.Clone()
		settings.NextProtos = []string{map[int]string{1: "http/1.1", 2: "h2"}[version]}
		conn = tls.Client(conn, settings)
	}
	if version == 2 {
		return r.sendHTTP2(conn)
	}
	return r.sendHTTP1(conn)
}

// framedHeaders returns the headers, including those that describe the body.
func (r *wireRequest) framedHeaders(version int) []field {
	headers := slices.Clone(r.headers)
	for _, f := range r.trailers {
		headers = append(headers, field{"Trailer", f.name})
	}
	if r.chunked && version == 1 {
		headers = append(headers, field{"Transfer-Encoding", "chunked"})
	} else if !r.chunked && r.body != nil {
		headers = append(headers, field{"Content-Length", strconv.Itoa(len(r.body))})
	}
	return headers
}

func (r *wireRequest) sendHTTP1(conn net.Conn) (int, error) {
	var out bytes.Buffer
	writeFields := func(fields []field) {
		for _, f := range fields {
			fmt.Fprintf(&out, "%s: %s\r\n", f.name, f.value)
		}
		out.WriteString("\r\n")
	}
	fmt.Fprintf(&out, "%s %s HTTP/1.1\r\nHost: %s\r\n", r.method, r.target, r.host)
	writeFields(r.framedHeaders(1))
	if r.chunked {
		for chunk := range slices.Chunk(r.body, 5000) {
			fmt.Fprintf(&out, "%x\r\n%s\r\n", len(chunk), chunk)
		}
		out.WriteString("0\r\n")
		writeFields(r.trailers)
	} else {
		out.Write(r.body)
	}
	if _, err := conn.Write(out.Bytes()); err != nil {
		return 0, err
	}
	for reader := bufio.NewReader(conn); ; {
		response, err := http.ReadResponse(reader, &http.Request{Method: r.method})
		if err != nil {
			return 0, err
		}
		if response.StatusCode != http.StatusContinue {
			return response.StatusCode, nil
		}
	}
}

func newFramer(w io.Writer, r io.Reader) *http2.Framer {
	framer := http2.NewFramer(w, r)
	framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	return framer
}

func writeHeaders(framer *http2.Framer, stream uint32, end bool, fields ...field) error {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, f := range fields {
		encoder.WriteField(hpack.HeaderField{Name: strings.ToLower(f.name), Value: f.value, Sensitive: true})
	}
	return framer.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: block.Bytes(), EndHeaders: true, EndStream: end})
}

// sendHTTP2 ignores flow control, so the body must be smaller than 64 KiB.
func (r *wireRequest) sendHTTP2(conn net.Conn) (int, error) {
	out := bytes.NewBufferString(http2.ClientPreface)
	framer := newFramer(out, conn)
	framer.WriteSettings()
	scheme := "http"
	if r.scheme != "" {
		scheme = r.scheme
	}
	pseudo := []field{{":method", r.method}, {":scheme", scheme}, {":authority", r.host}, {":path", r.target}}
	writeHeaders(framer, 1, r.body == nil, append(pseudo, r.framedHeaders(2)...)...)
	for chunk := range slices.Chunk(r.body, 5000) {
		framer.WriteData(1, false, chunk)
	}
	if len(r.trailers) > 0 {
		writeHeaders(framer, 1, true, r.trailers...)
	} else if r.body != nil {
		framer.WriteData(1, true, nil)
	}
	if _, err := conn.Write(out.Bytes()); err != nil {
		return 0, err
	}
	for {
		frame, err := framer.ReadFrame()
		if err != nil {
			return 0, err
		}
		switch f := frame.(type) {
		case *http2.MetaHeadersFrame:
			if status := f.PseudoValue("status"); status != "100" {
				return strconv.Atoi(status)
			}
		case *http2.RSTStreamFrame:
			return 0, fmt.Errorf("received %v", f)
		}
	}
}

// recorder starts a service that passes each request to the channel and responds with 200. It
// expects TLS if settings is not nil.
func recorder(t *testing.T, settings *tls.Config, received chan<- *wireRequest) Backend {
	b := tcp(t, "recorder", func(conn net.Conn) {
		if settings != nil {
			conn = tls.Server(conn, settings)
		}
		reader := bufio.NewReader(conn)
		if start, _ := reader.Peek(4); string(start) == "PRI " {
			reader.Discard(len(http2.ClientPreface))
			recordHTTP2(newFramer(conn, reader), received)
			return
		}
		for {
			r, err := readHTTP1(reader)
			if err != nil {
				return
			}
			received <- r
			io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		}
	})
	b.HTTPS = settings != nil
	return b
}

func readFields(reader *bufio.Reader) (fields []field, err error) {
	for {
		line, err := reader.ReadString('\n')
		if err != nil || line == "\r\n" {
			return fields, err
		}
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\r\n"), ":")
		fields = append(fields, field{name, strings.TrimPrefix(value, " ")})
	}
}

func readHTTP1(reader *bufio.Reader) (*wireRequest, error) {
	line, err := reader.ReadString('\n')
	if err != nil {
		return nil, err
	}
	r := &wireRequest{}
	r.method, r.target, _ = strings.Cut(strings.TrimSuffix(line, " HTTP/1.1\r\n"), " ")
	if r.headers, err = readFields(reader); err != nil {
		return nil, err
	}
	r.host, r.headers = r.headers[0].value, r.headers[1:]
	for _, f := range r.headers {
		switch f.name {
		case "Content-Length":
			length, _ := strconv.Atoi(f.value)
			r.body = make([]byte, length)
			_, err = io.ReadFull(reader, r.body)
		case "Transfer-Encoding":
			var trailerErr error
			r.body, err = io.ReadAll(httputil.NewChunkedReader(reader))
			r.trailers, trailerErr = readFields(reader)
			err = errors.Join(err, trailerErr)
		}
	}
	return r, err
}

// recordHTTP2 serves one stream at a time.
func recordHTTP2(framer *http2.Framer, received chan<- *wireRequest) {
	framer.WriteSettings()
	framer.WriteWindowUpdate(0, 1<<30)
	var r *wireRequest
	for {
		frame, err := framer.ReadFrame()
		if err != nil {
			return
		}
		ended := false
		switch f := frame.(type) {
		case *http2.MetaHeadersFrame:
			var fields []field
			for _, h := range f.RegularFields() {
				fields = append(fields, field{h.Name, h.Value})
			}
			if ended = f.StreamEnded(); f.PseudoValue("method") == "" {
				r.trailers = fields
			} else {
				r = &wireRequest{method: f.PseudoValue("method"), target: f.PseudoValue("path"), host: f.PseudoValue("authority"), headers: fields}
			}
		case *http2.DataFrame:
			r.body, ended = append(r.body, f.Data()...), f.StreamEnded()
		}
		if ended {
			received <- r
			writeHeaders(framer, frame.Header().StreamID, true, field{":status", "200"})
		}
	}
}

// serviceTLS returns the settings of a service with a self-signed certificate for another name.
func (w *testServer) serviceTLS() *tls.Config {
	c := w.certificate("container.invalid")
	pair, err := tls.X509KeyPair(c.Chain, c.Key)
	if err != nil {
		w.t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2", "http/1.1"}}
}
