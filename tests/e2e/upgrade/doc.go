// Package upgrade tests upgrades of jacod. It covers automatic upgrades by commit, which are rolled
// back if the new version does not start, and manual upgrades from earlier releases, including
// downgrades. The short form upgrades only from the newest release.
package upgrade
