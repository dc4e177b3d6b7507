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

// Chat records the messages of a notification channel of type slack or webhook, and counts the requests of a heartbeat.
type Chat struct {
	URL string

	mu         sync.Mutex // guards the fields below
	messages   []string
	ids        map[string]bool
	heartbeats int
}

// NewChat starts a Chat in the LAN. It runs until t ends.
func (c *Cluster) NewChat(t *testing.T) *Chat {
	t.Helper()
	chat := &Chat{ids: map[string]bool{}}
	lan := c.Rig.LAN
	server := &httptest.Server{
		Listener: rig.Must[net.Listener](t)(lan.NetNS.Listen(t.Context(), "tcp", net.JoinHostPort(lan.Address.String(), "0"))),
		Config:   &http.Server{Handler: http.HandlerFunc(chat.receive), ReadHeaderTimeout: time.Minute},
	}
	server.Start()
	t.Cleanup(server.Close)
	chat.URL = server.URL
	return chat
}

// receive records a webhook's message after its type. Like any receiver of webhooks, it drops a repeated ID.
func (c *Chat) receive(w http.ResponseWriter, r *http.Request) {
	var message struct {
		Text, Type string
		Data       struct{ Message string }
	}
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil && r.Method != http.MethodGet {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch id := r.Header.Get("Webhook-Id"); {
	case r.Method == http.MethodGet:
		c.heartbeats++
	case id == "":
		c.messages = append(c.messages, message.Text)
	case !c.ids[id]:
		c.ids[id] = true
		c.messages = append(c.messages, message.Type+" "+message.Data.Message)
	}
}

// Messages returns the messages that contain a text, oldest first.
func (c *Chat) Messages(text string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.messages), func(message string) bool { return !strings.Contains(message, text) })
}

// Heartbeats returns the number of GET requests.
func (c *Chat) Heartbeats() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.heartbeats
}
