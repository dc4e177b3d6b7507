package month

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// orderInterval is the time between two orders through one node.
const orderInterval = 200 * time.Millisecond

// customer places numbered orders in the shop until the test ends. It never repeats an order.
type customer struct {
	ctx     context.Context
	shop    *site
	running sync.WaitGroup
	placed  atomic.Int64 // the number of the last order
	placing sync.RWMutex // read-locked during each order, and locked during a pause

	// Only the test's goroutine uses these fields.
	stop    map[string]func() // ends the orders through a node
	dropped map[string]bool   // the acknowledged orders that a restore was asked to drop

	mu           sync.Mutex // guards the fields below
	acknowledged []string
	failures     []error
	newest       map[string]int64 // the last acknowledged order, by node
}

func newCustomer(t *testing.T, shop *site) *customer {
	c := &customer{ctx: t.Context(), shop: shop, stop: map[string]func(){}, dropped: map[string]bool{}, newest: map[string]int64{}}
	t.Cleanup(c.running.Wait)
	return c
}

// orderThrough starts to send orders through one more node.
func (c *customer) orderThrough(node *rig.Node) {
	ctx, cancel := context.WithCancel(c.ctx)
	stopped := make(chan struct{})
	c.stop[node.Name] = func() { cancel(); <-stopped }
	c.running.Go(func() {
		defer close(stopped)
		for tick := time.Tick(orderInterval); ctx.Err() == nil; <-tick {
			c.placeOrder(node)
		}
	})
}

// stopOrderingThrough returns once the last order through the node has ended.
func (c *customer) stopOrderingThrough(node *rig.Node) { c.stop[node.Name]() }

// pauseDuring calls do while no order is in progress, with the number of acknowledged orders.
func (c *customer) pauseDuring(do func(acknowledged int)) {
	c.placing.Lock()
	defer c.placing.Unlock()
	do(len(c.acknowledged))
}

// dropOrdersAfter records that a restore keeps only the first n of the orders that are acknowledged so far.
func (c *customer) dropOrdersAfter(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, order := range c.acknowledged[n:] {
		c.dropped[order] = true
	}
}

func (c *customer) placeOrder(through *rig.Node) {
	c.placing.RLock()
	defer c.placing.RUnlock()
	number := c.placed.Add(1)
	order := strconv.FormatInt(number, 10)
	_, err := c.shop.request(c.ctx, through, http.MethodPost, "/orders/"+order)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.failures = append(c.failures, fmt.Errorf("%s: %w", time.Now().Format(time.StampMilli), err))
		return
	}
	c.acknowledged, c.newest[through.Name] = append(c.acknowledged, order), number
}

// waitForOrders waits until a new order has succeeded through every running node, and returns the results
// so far. They include every order that was placed through these nodes before the call.
func (c *customer) waitForOrders() (acknowledged []string, failures []error) {
	m, placed := c.shop.m, c.placed.Load()
	m.t.Helper()
	for _, node := range m.Running() {
		rig.Eventually(m.t, waitTimeout, "an order through "+node.Name(), func(context.Context) (bool, string) {
			c.mu.Lock()
			defer c.mu.Unlock()
			acknowledged, failures = slices.Clone(c.acknowledged), slices.Clone(c.failures)
			return c.newest[node.Name()] > placed, fmt.Sprint("last failures: ", failures[max(0, len(failures)-3):])
		}, m)
	}
	return acknowledged, failures
}
