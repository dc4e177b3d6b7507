package stage

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// Chat records the messages of a notification channel of type slack.
type Chat struct {
	URL string

	mu       sync.Mutex // guards messages
	messages []string
}

// NewChat starts a Chat in the LAN. It runs until t ends.
func (c *Cluster) NewChat(t *testing.T) *Chat {
	t.Helper()
	chat, lan := new(Chat), c.Rig.LAN
	server := &httptest.Server{
		Listener: rig.Must[net.Listener](t)(lan.NetNS.Listen(t.Context(), "tcp", net.JoinHostPort(lan.Address.String(), "0"))),
		Config:   &http.Server{Handler: http.HandlerFunc(chat.receive), ReadHeaderTimeout: time.Minute},
	}
	server.Start()
	t.Cleanup(server.Close)
	chat.URL = server.URL
	return chat
}

func (c *Chat) receive(w http.ResponseWriter, r *http.Request) {
	var message struct{ Text string }
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.messages = append(c.messages, message.Text)
}

// Messages returns the messages that contain a text, oldest first.
func (c *Chat) Messages(text string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.messages), func(message string) bool { return !strings.Contains(message, text) })
}
