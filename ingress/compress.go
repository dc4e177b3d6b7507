package ingress

import (
	"io"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/encode"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/net/http/httpguts"
)

// Caddy's encode module is not used. It holds back the header of a stream, and it cannot distinguish the
// ETags that it has changed from those of a service that compresses.

const (
	// encoderDivisor limits the responses that are compressed at once to
	// Options.Connections/encoderDivisor. An encoder needs megabytes, far more than a request.
	encoderDivisor = 128
	// maxUncompressed is the length of the longest body that is too short to compress.
	maxUncompressed = 512
	// zstdWindow limits the memory of a zstd encoder.
	zstdWindow = 128 << 10
)

// encodings lists the supported encodings, the preferred one first.
var encodings = []string{"zstd", "gzip"}

// encoder compresses one body at a time.
type encoder interface {
	io.WriteCloser
	Flush() error
	Reset(w io.Writer)
}

// compressor implements `compress`.
type compressor struct {
	slots chan struct{}         // holds one element for each response that is being compressed
	idle  map[string]*sync.Pool // encoders, by encoding
}

func newCompressor(slots int) *compressor {
	return &compressor{slots: make(chan struct{}, slots), idle: map[string]*sync.Pool{
		"gzip": {New: func() any { return gzip.NewWriter(nil) }},
		"zstd": {New: func() any {
			w, _ := zstd.NewWriter(nil, zstd.WithWindowSize(zstdWindow), zstd.WithEncoderConcurrency(1), zstd.WithZeroFrames(true)) // the options are valid
			return w
		}},
	}}
}

// acquire returns an encoder that writes to w, or nil if too many are in use.
func (c *compressor) acquire(encoding string, w io.Writer) encoder {
	select {
	case c.slots <- struct{}{}:
	default:
		return nil
	}
	e := c.idle[encoding].Get().(encoder) //nolint:forcetypeassert // the pool holds only encoders
	e.Reset(w)
	return e
}

func (c *compressor) release(encoding string, e encoder) {
	e.Reset(nil)
	c.idle[encoding].Put(e)
	<-c.slots
}

// serve calls next, and compresses the response if it is suitable.
func (c *compressor) serve(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if r.Method == http.MethodConnect { // a WebSocket over HTTP/2 or HTTP/3
		return next.ServeHTTP(w, r)
	}
	response := &compressedResponse{ResponseWriter: w, compressor: c, head: r.Method == http.MethodHead}
	accepted := encode.AcceptedEncodings(r, encodings)
	if i := slices.IndexFunc(accepted, func(name string) bool { return c.idle[name] != nil }); i >= 0 {
		response.encoding = accepted[i]
	}
	response.cachedTags = strings.Join(r.Header["If-None-Match"], ",")
	restoreETags(r.Header, response.encoding)
	defer func() {
		if response.encoder != nil {
			c.release(response.encoding, response.encoder)
		}
	}()
	err := next.ServeHTTP(response, r) // panics if the body is incomplete, so that such a stream is never finished
	if response.encoder != nil {
		_ = response.encoder.Close() // the client may have disconnected
	}
	return err
}

// etagSuffix returns the text that marks the ETag of a response that the ingress has compressed. It
// differs from the "-gzip" that services add.
func etagSuffix(encoding string) string { return "-jaco-" + encoding }

// compressedETag returns the ETag for the compressed form of a response. A weak ETag is valid for all
// encodings.
func compressedETag(etag, encoding string) string {
	if etag == "" || strings.HasPrefix(etag, "W/") {
		return etag
	}
	if opaque, quoted := strings.CutSuffix(etag, `"`); quoted {
		return opaque + etagSuffix(encoding) + `"`
	}
	return etag + etagSuffix(encoding)
}

// restoreETags undoes compressedETag in a request's conditions. If-None-Match asks whether a cached body
// is usable, so only the tags for the accepted encoding may match. If-Range is not restored, because the
// service's ranges do not apply to a compressed body.
func restoreETags(header http.Header, accepted string) {
	for _, encoding := range encodings {
		for _, name := range [...]string{"If-Match", "If", "If-None-Match"} { // WebDAV uses If
			if name == "If-None-Match" && encoding != accepted {
				continue
			}
			for i, tags := range header[name] {
				header[name][i] = strings.ReplaceAll(tags, etagSuffix(encoding), "")
			}
		}
	}
}

// compressedResponse decides from a response's header whether to compress its body.
type compressedResponse struct {
	http.ResponseWriter
	compressor *compressor
	encoding   string  // "" if the client accepts none
	head       bool    // the request's method is HEAD
	cachedTags string  // the client's If-None-Match
	encoder    encoder // nil unless the body is being compressed
}

// WriteHeader implements http.ResponseWriter.
func (w *compressedResponse) WriteHeader(status int) {
	header := w.Header()
	etag := compressedETag(header.Get("Etag"), w.encoding)
	switch {
	case status == http.StatusNotModified:
		varyByEncoding(header)
		if w.encoding != "" && etag != "" && strings.Contains(w.cachedTags, etag) {
			header.Set("Etag", etag)
		}
	case isCompressible(status, header):
		varyByEncoding(header)
		if w.encoding != "" && !w.head {
			w.encoder = w.compressor.acquire(w.encoding, w.ResponseWriter)
		}
		if w.encoder != nil || w.encoding != "" && w.head {
			header.Set("Content-Encoding", w.encoding)
			header.Del("Content-Length")
			header.Del("Accept-Ranges")
			if etag != "" {
				header.Set("Etag", etag)
			}
		}
	}
	w.ResponseWriter.WriteHeader(status)
}

func varyByEncoding(header http.Header) {
	if !httpguts.HeaderValuesContainsToken(header["Vary"], "Accept-Encoding") {
		header.Add("Vary", "Accept-Encoding")
	}
}

// exactBodyHeaders describe the bytes of a body, so compression would make them wrong.
var exactBodyHeaders = []string{"Content-Encoding", "Content-Range", "Content-Digest", "Repr-Digest", "Digest", "Content-Md5"}

// isCompressible reports whether a response is complete, uncompressed text that the service allows to be
// changed.
func isCompressible(status int, header http.Header) bool {
	switch length, err := strconv.Atoi(header.Get("Content-Length")); {
	case status < http.StatusOK, status == http.StatusNoContent, status == http.StatusResetContent, status == http.StatusPartialContent,
		err == nil && length <= maxUncompressed,
		httpguts.HeaderValuesContainsToken(header["Cache-Control"], "no-transform"),
		slices.ContainsFunc(exactBodyHeaders, func(name string) bool {
			return header.Get(name) != "" || httpguts.HeaderValuesContainsToken(header["Trailer"], name)
		}):
		return false
	}
	mediaType, _, _ := mime.ParseMediaType(header.Get("Content-Type")) // the type is valid even if a parameter is not
	return isText(mediaType)
}

// isText reports whether a media type compresses well. It excludes server-sent events, which would
// occupy an encoder for hours, and gRPC.
func isText(mediaType string) bool {
	switch mediaType {
	case "text/event-stream":
		return false
	case "application/json", "application/xml", "application/javascript", "application/x-javascript", "application/wasm", "application/x-protobuf",
		"font/ttf", "font/otf", "application/vnd.ms-fontobject", "image/x-icon", "image/vnd.microsoft.icon":
		return true
	}
	return strings.HasPrefix(mediaType, "text/") || strings.HasSuffix(mediaType, "+xml") ||
		strings.HasSuffix(mediaType, "+json") && !strings.HasPrefix(mediaType, "application/grpc")
}

// Write implements http.ResponseWriter. The proxy always calls WriteHeader first.
func (w *compressedResponse) Write(p []byte) (int, error) {
	if w.encoder != nil {
		return w.encoder.Write(p)
	}
	return w.ResponseWriter.Write(p)
}

// FlushError implements flushing for http.ResponseController.
func (w *compressedResponse) FlushError() error {
	if w.encoder != nil {
		if err := w.encoder.Flush(); err != nil {
			return err
		}
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController hijack the connection.
func (w *compressedResponse) Unwrap() http.ResponseWriter { return w.ResponseWriter }
