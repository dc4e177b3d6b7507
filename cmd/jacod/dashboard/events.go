package dashboard

import (
	"errors"
	"fmt"
	"net/http"
	"time"
)

const (
	// settle delays each event so that a burst of changes causes only one refresh.
	settle = 200 * time.Millisecond
	// keepAlive is how often an idle stream sends a comment line, which detects a disconnected
	// client.
	keepAlive = 30 * time.Second

	changedEvent = "data: changed\n\n"
)

// events streams a server-sent event whenever a page may have changed. After a logout or a
// revocation of the token, it sends a last event, which makes the page show the login form, and
// ends the stream. If the session expires, the stream ends without an event.
func (d *Dashboard) events(w http.ResponseWriter, r *http.Request) {
	select {
	case d.streams <- struct{}{}:
		defer func() { <-d.streams }()
	default:
		http.Error(w, "too many pages are open: reload this one to see what is new", http.StatusServiceUnavailable)
		return
	}
	control := http.NewResponseController(w)
	if err := errors.Join(control.SetReadDeadline(time.Time{}), control.SetWriteDeadline(time.Time{})); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	for said := ": hello\n\n"; ; {
		state, view := d.source.Changed()
		ended := viewerOf(r).sessionEnded()
		if ended {
			said = changedEvent
		}
		if _, err := fmt.Fprint(w, said); err != nil || control.Flush() != nil || ended {
			return
		}
		said = changedEvent
		select {
		case <-state:
		case <-view:
		case <-time.After(keepAlive):
			said = ": quiet\n\n"
			continue
		case <-r.Context().Done():
			return
		case <-d.closed:
			return
		}
		select {
		case <-time.After(settle):
		case <-d.closed:
			return
		}
	}
}
