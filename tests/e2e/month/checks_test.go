package month

import (
	"net/http"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// checkHealthyIsServed waits until every node reports the sites as Synced and Healthy. From then on, no
// request gets a second attempt.
func checkHealthyIsServed(m *month) {
	m.t.Helper()
	for _, s := range []*site{m.shop, m.blog} {
		s.waitForStatus("to be Synced and Healthy", stage.Whole)
		s.checkServed()
	}
	m.shop.mustRequest(http.MethodGet, "/orders") // needs the database
}

// checkOrders checks that the database and the shop's volume have every acknowledged order, and no order twice.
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
			if !stored[order] {
				m.t.Fatalf("%s has lost order %s; it has %d orders, and %d were acknowledged", store, order, len(stored), len(acknowledged))
			}
		}
	}
	m.t.Logf("%d orders acknowledged and stored, %d failed", len(acknowledged), len(failures))
}
