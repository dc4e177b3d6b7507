// Package notifications measures how the CPU time for notifications grows with the number of deployments.
package notifications
