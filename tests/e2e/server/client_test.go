package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	shopURL = "https://shop.test/"
	apiURL  = "http://api.test/"
	// requestInterval is the delay between two requests of startRequests.
	requestInterval = 250 * time.Millisecond
)

// get requests a URL from the guest's ingress over a new connection, and returns the page.
func (g *guest) get(ctx context.Context, url string) (string, error) {
	client := &http.Client{Timeout: waitTimeout, Transport: &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // suite certificates verifies them
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			_, port, _ := strings.Cut(address, ":")
			return g.lan.NetNS.DialContext(ctx, network, net.JoinHostPort(guestAddress, port))
		},
	}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("GET %s: %s: %.200q", url, response.Status, body)
	}
	return strings.TrimSpace(string(body)), err
}

func (g *guest) awaitPage(url, want string) {
	g.t.Helper()
	g.eventually(fmt.Sprintf("%s to return %q", url, want), func() (bool, string) {
		page, err := g.get(g.t.Context(), url)
		return page == want, fmt.Sprint(page, err)
	})
}

// startRequests requests a URL until the returned function is called. That function returns how often each page
// and each error occurred.
func (g *guest) startRequests(url string) (stop func() map[string]int) {
	stepCtx := g.t.Context()
	ctx, cancel := context.WithCancel(stepCtx)
	outcomes := map[string]int{}
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			outcome, err := g.get(stepCtx, url)
			if err != nil {
				outcome = err.Error()
			}
			outcomes[outcome]++
			select {
			case <-ctx.Done():
			case <-time.After(requestInterval):
			}
		}
	})
	return func() map[string]int {
		cancel()
		running.Wait()
		return outcomes
	}
}
