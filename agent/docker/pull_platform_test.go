package docker

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/jaco-sh/jaco/agent/engine"
)

func TestImageOfAnotherArchitectureIsNotFound(t *testing.T) {
	e := scripted(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, `{"status":"Pulling"}`)
		fmt.Fprintln(w, `{"errorDetail":{"message":"no matching manifest for linux/amd64 in the manifest list entries"}}`)
	})
	if err := e.Pull(t.Context(), "web:1", nil); !errors.Is(err, engine.ErrNotFound) {
		t.Errorf("error %v, want ErrNotFound", err)
	}
}
