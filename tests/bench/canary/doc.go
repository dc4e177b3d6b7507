// Package canary releases good and bad versions of a service with x-jaco-canary, on three nodes under load.
package canary
