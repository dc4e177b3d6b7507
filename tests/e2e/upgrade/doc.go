// Package upgrade tests upgrades of jacod. It covers upgrades by commit, which are rolled back if the
// new version does not start, rolling upgrades and downgrades beside the previous release, and upgrades
// that skip a release. The short form builds only the previous release.
package upgrade
