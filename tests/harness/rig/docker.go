package rig

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// apiVersion is the oldest Engine API version that JACO supports (Engine 20.10).
const apiVersion = "v1.41"

// Docker is a minimal Engine API client for a unix socket. Suites use it to inspect and modify an
// engine without going through jacod.
type Docker struct {
	socket string
	http   *http.Client
}

// NewDocker returns a client for the engine at the given socket path.
func NewDocker(socket string) *Docker {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}
	return &Docker{socket: socket, http: &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}
}

// FindDocker returns a client for the machine's own engine, at DOCKER_HOST or the default socket.
// It returns nil if that engine does not respond.
func FindDocker(ctx context.Context) *Docker {
	socket := defaultSocket
	if host, ok := strings.CutPrefix(os.Getenv("DOCKER_HOST"), "unix://"); ok {
		socket = host
	}
	d := NewDocker(socket)
	if d.Ping(ctx) != nil {
		return nil
	}
	return d
}

// Socket returns the path of the engine's socket.
func (d *Docker) Socket() string { return d.socket }

// Host returns the socket as a unix:// URL, for DOCKER_HOST and jacod.yaml.
func (d *Docker) Host() string { return "unix://" + d.socket }

// APIError is an error response from the engine.
type APIError struct {
	Status  int
	Message string
}

func (e *APIError) Error() string { return fmt.Sprintf("engine: %s (%d)", e.Message, e.Status) }

// NotFound reports whether err is a 404 response from the engine.
func NotFound(err error) bool {
	var api *APIError
	return errors.As(err, &api) && api.Status == http.StatusNotFound
}

// Do sends one API request. The path omits the API version, as in "/containers/json?all=1". in is
// encoded as the JSON body and the response is decoded into out; either may be nil. An error
// response is returned as an *APIError.
func (d *Docker) Do(ctx context.Context, method, path string, in, out any) error {
	var body io.Reader
	if in != nil {
		data, err := json.Marshal(in)
		if err != nil {
			return fmt.Errorf("encode request for %s %s: %w", method, path, err)
		}
		body = bytes.NewReader(data)
	}
	data, err := d.send(ctx, method, path, "application/json", body)
	if err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(data, out); err != nil {
		return fmt.Errorf("decode response to %s %s: %w", method, path, err)
	}
	return nil
}

func (d *Docker) send(ctx context.Context, method, path, contentType string, body io.Reader) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://engine/"+apiVersion+path, body)
	if err != nil {
		return nil, fmt.Errorf("create request: %w", err)
	}
	if body != nil {
		req.Header.Set("Content-Type", contentType)
	}
	req.Header.Set("X-Registry-Auth", "e30=") // base64 of "{}"; a push requires this header
	resp, err := d.http.Do(req)
	if err != nil {
		return nil, fmt.Errorf("send request to the engine: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("read response: %w", err)
	}
	if resp.StatusCode >= 400 {
		refusal := &APIError{Status: resp.StatusCode}
		if json.Unmarshal(data, refusal) != nil {
			refusal.Message = string(data)
		}
		return nil, refusal
	}
	return data, nil
}

// Ping returns an error if the engine does not respond.
func (d *Docker) Ping(ctx context.Context) error {
	return d.Do(ctx, http.MethodGet, "/_ping", nil, nil)
}

// Container is an entry in the engine's container list.
type Container struct {
	ID     string `json:"Id"`
	Names  []string
	Image  string
	State  string // created, running, exited, …
	Status string // human-readable, includes the health
	Labels map[string]string
	Ports  []struct{ PrivatePort, PublicPort int }
}

// backupPauseTimeout is how long a test waits for a backup to unpause a container.
const backupPauseTimeout = 6 * time.Second

// repeatWhilePaused calls try until it no longer finds a paused container, or until backupPauseTimeout.
func repeatWhilePaused(ctx context.Context, try func() (isPaused bool)) {
	ctx, cancel := context.WithTimeout(ctx, backupPauseTimeout)
	defer cancel()
	for try() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Containers lists the containers, running or not, that have all the given labels. Each label has
// the form "name" or "name=value". It waits for the end of a backup's pause.
func (d *Docker) Containers(ctx context.Context, labels ...string) (list []Container, err error) {
	repeatWhilePaused(ctx, func() bool {
		list, err = d.listContainers(ctx, labels)
		return slices.ContainsFunc(list, func(c Container) bool { return c.State == "paused" })
	})
	return list, err
}

func (d *Docker) listContainers(ctx context.Context, labels []string) ([]Container, error) {
	filter, err := json.Marshal(map[string][]string{"label": labels})
	if err != nil {
		return nil, fmt.Errorf("encode filter: %w", err)
	}
	var list []Container
	err = d.Do(ctx, http.MethodGet, "/containers/json?all=1&filters="+url.QueryEscape(string(filter)), nil, &list)
	// An empty label only masks the label of an image, and counts as missing.
	return slices.DeleteFunc(list, func(c Container) bool {
		return slices.ContainsFunc(labels, func(label string) bool { return !strings.Contains(label, "=") && c.Labels[label] == "" })
	}), err
}

// Details holds the fields of a container inspection that suites use.
type Details struct {
	ID           string `json:"Id"`
	Name         string
	Image        string // the image's id
	RestartCount int
	State        struct {
		Status, StartedAt, FinishedAt, Error string
		Running                              bool
		ExitCode, Pid                        int
		Health                               *struct{ Status string }
	}
	Config struct {
		Image  string
		Env    []string
		Labels map[string]string
	}
	NetworkSettings struct {
		Networks map[string]struct{ IPAddress, Gateway string }
	}
}

// Inspect returns the details of a container, given its ID or name.
func (d *Docker) Inspect(ctx context.Context, container string) (Details, error) {
	var out Details
	err := d.Do(ctx, http.MethodGet, "/containers/"+url.PathEscape(container)+"/json", nil, &out)
	return out, err
}

// RunSpec describes a container that a suite starts itself.
type RunSpec struct {
	Name, Image string
	Cmd, Env    []string
	Labels      map[string]string
	// Publish maps TCP ports of the container to ports of the host.
	Publish map[int]int
	Network string
	Restart string // the restart policy; "" means none
}

// RunContainer creates and starts a container and returns its id.
func (d *Docker) RunContainer(ctx context.Context, spec RunSpec) (string, error) {
	type binding struct{ HostPort string }
	exposed, bindings := map[string]struct{}{}, map[string][]binding{}
	for inside, outside := range spec.Publish {
		port := strconv.Itoa(inside) + "/tcp"
		exposed[port] = struct{}{}
		bindings[port] = []binding{{HostPort: strconv.Itoa(outside)}}
	}
	in := map[string]any{
		"Image": spec.Image, "Cmd": spec.Cmd, "Env": spec.Env, "Labels": spec.Labels, "ExposedPorts": exposed,
		"HostConfig": map[string]any{"PortBindings": bindings, "NetworkMode": spec.Network, "RestartPolicy": struct{ Name string }{spec.Restart}},
	}
	var created struct{ ID string }
	if err := d.Do(ctx, http.MethodPost, "/containers/create?name="+url.QueryEscape(spec.Name), in, &created); err != nil {
		return "", err
	}
	return created.ID, d.Do(ctx, http.MethodPost, "/containers/"+created.ID+"/start", nil, nil)
}

// Remove kills and removes a container and its anonymous volumes, like "docker rm -f -v".
func (d *Docker) Remove(ctx context.Context, container string) error {
	return d.Do(ctx, http.MethodDelete, "/containers/"+url.PathEscape(container)+"?force=1&v=1", nil, nil)
}

// Event is a container event from the engine.
type Event struct {
	Action   string
	TimeNano int64 // the engine uses the same clock as the test
	Actor    struct {
		ID         string
		Attributes map[string]string
	}
}

// At returns the time of the event.
func (e Event) At() time.Time { return time.Unix(0, e.TimeNano) }

// Events calls each for every new container event, until the context is done or the engine closes
// the stream. It calls ready once the subscription is active.
func (d *Docker) Events(ctx context.Context, ready func(), each func(Event)) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://engine/"+apiVersion+"/events?filters="+url.QueryEscape(`{"type":["container"]}`), nil)
	if err != nil {
		return fmt.Errorf("create request: %w", err)
	}
	resp, err := d.http.Do(req)
	if err != nil {
		return fmt.Errorf("subscribe to engine events: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	ready()
	for dec := json.NewDecoder(resp.Body); ; {
		var event Event
		if err := dec.Decode(&event); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("read events: %w", err)
		}
		each(event)
	}
}
