// Package dashboard is the page that shows everything and can change nothing: what runs on which
// node, why, and who approved it. It reads what a read token may read, by GET alone, and is made
// on the server, so that it works without its script too; that only keeps it live.
package dashboard

import (
	"bytes"
	"context"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"
	"unicode"

	"github.com/jaco-sh/jaco/cluster"
)

//go:embed assets pages
var files embed.FS

// Source is the node that answers.
type Source interface {
	// Status is nil before there is a cluster.
	Status() *cluster.Status
	// Changed returns two channels: a status taken afterwards holds until one of them is closed.
	// Both are nil before there is a cluster.
	Changed() (state, view <-chan struct{})
	// Audit calls each for every record that passes the filter.
	Audit(ctx context.Context, filter cluster.AuditFilter, each func(cluster.AuditRecord) error) error
	History
	Tokens
}

// History is how things came to be as they are. Errors wrap cluster.ErrNotFound for what is
// not known.
type History interface {
	// Revisions are those that a deployment had, the newest first.
	Revisions(deployment string) []cluster.DeploymentRevision
	TraceRevision(revision string, nodes []cluster.NodeStatus) (*cluster.RevisionTrace, error)
	ProveEntry(number uint64) (*cluster.EntryProof, error)
	// Usage is what a deployment used over the last day, LastLines what its replicas wrote last:
	// so many lines of each, in the order of their times.
	Usage(ctx context.Context, deployment string) (*cluster.Usage, error)
	LastLines(ctx context.Context, deployment, service string, tail int, each func(LogLine) error) error
}

// statusAge is how old a status may get that nothing in the log has changed: heartbeats do not
// stand there.
const statusAge = 5 * time.Second

// Dashboard serves the pages. Close ends its streams.
type Dashboard struct {
	source  Source
	clock   func() time.Time
	pages   map[string]*template.Template
	streams chan struct{} // a place for each
	closed  chan struct{}
	close   sync.Once

	mu          sync.Mutex // guards the fields below
	status      *cluster.Status
	taken       time.Time
	state, view <-chan struct{}
	usages      map[string]knownUsage // by deployment
}

// maxStreams bounds how many pages are kept live at a time. More are shown, and stay as they are.
const maxStreams = 256

// New makes the pages of a node.
func New(source Source, clock func() time.Time) (*Dashboard, error) {
	d := &Dashboard{source: source, clock: clock, pages: map[string]*template.Template{}, usages: map[string]knownUsage{}, streams: make(chan struct{}, maxStreams), closed: make(chan struct{})}
	layout, err := template.New("layout.html").Funcs(d.functions()).ParseFS(files, "pages/layout.html")
	if err != nil {
		return nil, fmt.Errorf("read the dashboard's layout: %w", err)
	}
	names, err := fs.Glob(files, "pages/*.html")
	if err != nil {
		return nil, fmt.Errorf("list the dashboard's pages: %w", err)
	}
	for _, name := range names {
		page, err := layout.Clone()
		if err == nil {
			page, err = page.ParseFS(files, name)
		}
		if err != nil {
			return nil, fmt.Errorf("read the dashboard's page %s: %w", name, err)
		}
		d.pages[name[len("pages/"):]] = page
	}
	return d, nil
}

// Close ends the streams; the pages are still served.
func (d *Dashboard) Close() { d.close.Do(func() { close(d.closed) }) }

// register adds the pages behind one guard, and what is the same in every cluster behind another.
func (d *Dashboard) register(mux *http.ServeMux, guard, open func(http.HandlerFunc) http.Handler) {
	for pattern, serve := range map[string]http.HandlerFunc{
		"/{$}": d.fleet, "/deployments/{name}": d.deployment, "/deployments/{name}/logs": d.logs, "/revisions/{id}": d.revision,
		"/nodes": d.nodes, "/routes": d.routes, "/data": d.data, "/jobs": d.jobs, "/audit": d.audit, "/audit/{number}": d.entry, "/events": d.events,
	} {
		mux.Handle("GET "+pattern, guard(serve))
	}
	for _, asset := range []string{"/assets/style.css", "/assets/live.js", "/assets/icon.svg"} {
		mux.Handle("GET "+asset, open(http.FileServerFS(files).ServeHTTP)) // they are below that name in files too
	}
}

// policy lets a page load what it came with, send nothing, and stand in no frame.
const policy = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

func secure(h http.Header) {
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

// onlyLocal refuses requests by a name: a site on the internet can have its own name lead to the
// loopback address, and would read the pages of whoever visits it.
func onlyLocal(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := r.Host
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		if address, err := netip.ParseAddr(host); host != "localhost" && (err != nil || !address.IsLoopback()) {
			http.Error(w, "the dashboard answers at localhost and loopback addresses alone: to see it from elsewhere, forward the port (ssh -L 7080:127.0.0.1:7080 NODE)", http.StatusMisdirectedRequest)
			return
		}
		secure(w.Header())
		next(w, r)
	})
}

// current is the status, as it was worked out a moment ago where nothing has changed since.
func (d *Dashboard) current() *cluster.Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.clock()
	if d.status == nil || now.Sub(d.taken) >= statusAge || now.Before(d.taken) || isClosed(d.state) || isClosed(d.view) {
		d.state, d.view = d.source.Changed()
		d.status, d.taken = d.source.Status(), now
	}
	return d.status
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// page is what every template gets.
type page struct {
	Title    string
	Here     string // path of the entry of the menu
	LoggedIn bool
	Status   *cluster.Status
	At       time.Time
	// Soft is after how many seconds the page asks again, for figures that change without an
	// entry of the log; 0: never.
	Soft int
	Data any
}

// show renders a page whole, or says why it cannot.
func (d *Dashboard) show(w http.ResponseWriter, r *http.Request, name string, p page) {
	if p.Status == nil {
		p.Title = "No cluster"
		d.render(w, r, http.StatusServiceUnavailable, "empty.html", p)
		return
	}
	d.render(w, r, http.StatusOK, name, p)
}

// missing says that there is no such page, in one that shows it when there is.
func (d *Dashboard) missing(w http.ResponseWriter, r *http.Request, p page, text string) {
	p.Data = text
	d.render(w, r, http.StatusNotFound, "message.html", p)
}

func (d *Dashboard) failed(w http.ResponseWriter, r *http.Request, p page, err error) {
	p.Data = "This cannot be read on this node: " + err.Error() + ". Another node may have it."
	d.render(w, r, http.StatusInternalServerError, "message.html", p)
}

func (d *Dashboard) render(w http.ResponseWriter, r *http.Request, code int, name string, p page) {
	p.At, p.LoggedIn = d.clock(), viewerOf(r).loggedIn()
	var out bytes.Buffer
	if err := d.pages[name].ExecuteTemplate(&out, "layout.html", p); err != nil {
		http.Error(w, "the page cannot be made: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_, _ = w.Write(bytes.Map(visible, out.Bytes())) // whoever asked may be gone
}

// visible replaces what cannot be seen and changes how the text around it reads: control
// characters, and those that turn the direction of writing.
func visible(r rune) rune {
	if r != '\n' && r != '\t' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
		return unicode.ReplacementChar
	}
	return r
}
