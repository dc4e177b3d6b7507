// Package traffic decides whether the clients of a service are served.
//
// Each ingress records responses, and its node sends the totals to the leader as a Sample in a heartbeat. The leader's
// Monitor sums the samples, and answers three questions:
//   - Does a service have an outage? See the type history for the rule, and outageWatch.cause for the other causes.
//   - May its data have been deleted? See MissingURLs.
//   - Has a canary failed? It has if its replicas respond clearly worse than the old replicas do at the same time.
//
// Only a canary affects the scheduler, because any client can cause errors. The totals exist only in the leader's
// memory, so a new leader starts from zero, and inherits only the recorded outages. Missing samples cause no outage
// (guarantee G5).
package traffic
