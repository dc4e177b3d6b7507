package month

import (
	"errors"
	"net/http"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// checkHealthyIsServed waits until every node reports the sites as Synced and Healthy. From then on, no
// request gets a second attempt.
func checkHealthyIsServed(m *month) {
	m.t.Helper()
	for _, s := range m.sites() {
		s.waitUntilHealthy()
		s.checkServed()
	}
	m.database.waitForStatus("to be Synced and Healthy", stage.Whole)
	m.shop.mustRequest(http.MethodGet, "/orders") // needs the database
}

// checkOrders checks that the database and the shop's volume have every acknowledged order, and no order twice.
// Only the orders that a restore was asked to drop must be missing from the database.
func checkOrders(m *month) {
	m.t.Helper()
	acknowledged, failures := m.customer.waitForOrders()
	for store, path := range map[string]string{"the database": "/orders", "the shop's volume": "/receipts"} {
		stored := map[string]bool{}
		for order := range strings.FieldsSeq(m.shop.mustRequest(http.MethodGet, path)) {
			if stored[order] {
				m.t.Fatalf("%s has order %s twice", store, order)
			}
			stored[order] = true
		}
		for _, order := range acknowledged {
			isDropped := path == "/orders" && m.customer.dropped[order]
			if isDropped && stored[order] {
				m.t.Fatalf("%s still has order %s, which a restore had to drop", store, order)
			}
			if !isDropped && !stored[order] {
				m.t.Fatalf("%s has lost order %s; it has %d orders, and %d were acknowledged", store, order, len(stored), len(acknowledged))
			}
		}
	}
	m.t.Logf("%d orders acknowledged, %d dropped by restores, %d failed", len(acknowledged), len(m.customer.dropped), len(failures))
}

// checkNoOrderFailed checks that the customer has had no failures besides the earlier failures.
func checkNoOrderFailed(m *month, earlier []error, during string) {
	m.t.Helper()
	if _, failures := m.customer.waitForOrders(); len(failures) > len(earlier) {
		m.t.Errorf("%d orders failed during %s:\n%.2000v", len(failures)-len(earlier), during, errors.Join(failures[len(earlier):]...))
	}
}
