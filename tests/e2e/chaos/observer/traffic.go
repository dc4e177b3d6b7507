package observer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"
)

// route is a deployment's route on one machine's ingress.
type route struct{ ingress, deployment string }

func (r route) String() string { return r.deployment + " through " + r.ingress }

// traffic holds the results of the requests to one route.
type traffic struct {
	served, failed int
	// streak holds the start times of the requests that were served since the last failure.
	streak    []time.Time
	lastError error
	recent    history
	// recoveredAt is when CheckRecovered last succeeded, or else the time of the route's first request.
	recoveredAt time.Time
}

// record adds the result of a request.
func (t *traffic) record(start, end time.Time, err error) {
	t.recent.add(result{end, err == nil})
	if err != nil {
		t.failed++
		t.streak = nil
		t.lastError = err
		return
	}
	t.served++
	t.streak = append(t.streak, start)
}

// send sends one request through a machine's ingress. It returns the rest of the response after
// prefix. A response without the prefix is an error, because another service sent it.
func (o *Observer) send(ctx context.Context, m Machine, deployment, method, path, body, prefix string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	url := "http://" + net.JoinHostPort(o.addressOf(m).String(), "80") + path
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Host = Domain(deployment)
	response, err := o.client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return "", err
	}
	if response.StatusCode != http.StatusOK {
		return "", errors.New(response.Status)
	}
	rest, found := strings.CutPrefix(string(data), prefix)
	if !found {
		return "", fmt.Errorf("the response %.60q does not start with %q", data, prefix)
	}
	return rest, nil
}

// webPrefix starts every response of Web.
const webPrefix = "web release "

// WebMessage returns the first line with which a release of Web must respond.
func WebMessage(release int) string { return fmt.Sprint(webPrefix, release) }

func (o *Observer) requestWeb(ctx context.Context, m Machine) {
	start := time.Now()
	_, err := o.send(ctx, m, Web, http.MethodGet, "/", "", webPrefix)
	o.recordResult(route{m.Name, Web}, start, err)
}

func (o *Observer) writeRecord(ctx context.Context, m Machine) {
	start := time.Now()
	o.recordResult(route{m.Name, Store}, start, o.write(ctx, m))
}

// write sends a new record to the store, and adds it to the ledger if the store acknowledges it.
func (o *Observer) write(ctx context.Context, m Machine) error {
	record := time.Now().Format("15:04:05.000") + "/" + m.Name + "/" + rand.Text()[:8]
	response, err := o.send(ctx, m, Store, http.MethodPost, "/records", record, "stored ")
	if err != nil {
		return err
	}
	var position int
	if _, err := fmt.Sscan(response, &position); err != nil {
		return fmt.Errorf("read the position in %q: %w", response, err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.report(o.writes.add(position, record)...)
	return nil
}

// SetStoreFailing makes the store fail all writes, or accept them again.
func (o *Observer) SetStoreFailing(ctx context.Context, through string, fails bool) error {
	m := o.nodes[slices.IndexFunc(o.nodes, func(m Machine) bool { return m.Name == through })]
	_, err := o.send(ctx, m, Store, http.MethodPut, fmt.Sprint("/failing/", fails), "", "set")
	return err
}

func (o *Observer) recordResult(r route, start time.Time, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	t := o.traffic[r]
	if t == nil {
		t = &traffic{recoveredAt: start}
		o.traffic[r] = t
	}
	t.record(start, time.Now(), err)
	if err != nil {
		o.logChange(r.String(), err.Error())
		return
	}
	o.logChange(r.String(), "served")
}

// recordRecovery ends the failures of all routes.
func (o *Observer) recordRecovery() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, t := range o.traffic {
		t.recoveredAt = time.Now()
	}
}

// CheckServed returns an error unless the latest n requests for a deployment through an ingress all
// started after since, and were all served.
func (o *Observer) CheckServed(ingress, deployment string, since time.Time, n int) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	r := route{ingress, deployment}
	t := o.traffic[r]
	if t == nil {
		return fmt.Errorf("%s: no request has finished", r)
	}
	if len(t.streak) < n || t.streak[len(t.streak)-n].Before(since) {
		return fmt.Errorf("%s: fewer than %d new requests in a row were served; last error: %s", r, n, fmt.Sprint(t.lastError))
	}
	return nil
}

// CheckUninterrupted returns an error if a request for a deployment through an ingress has failed since a time.
func (o *Observer) CheckUninterrupted(ingress, deployment string, since time.Time) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	r := route{ingress, deployment}
	if t := o.traffic[r]; t == nil || len(t.streak) == 0 || t.streak[0].After(since) {
		return fmt.Errorf("%s: a request has failed since %s", r, since.Format(time.TimeOnly))
	}
	return nil
}

// Requests returns the total numbers of served and failed requests to the nodes.
func (o *Observer) Requests() (served, failed int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range o.nodes {
		for _, deployment := range []string{Web, Store} {
			if t := o.traffic[route{m.Name, deployment}]; t != nil {
				served, failed = served+t.served, failed+t.failed
			}
		}
	}
	return served, failed
}
