// Package upgrade switches a node to the jacod version that a signed commit specifies.
//
// Every start begins in the installed binary, which the service manager runs. That binary execs the
// selected version, so the service manager sees a single process. A new version first runs on
// trial, and is rolled back to the previous version if it fails. The installed binary counts its
// starts and runs a watchdog beside it, so a rollback never depends on a binary that may be broken.
//
// The files are:
//   - turn.go decides which node upgrades next. It is pure, and the same on every node.
//   - choice.go defines the node's persistent upgrade state and its transitions. It is pure.
//   - store.go stores that state and the binaries in the data directory.
//   - download.go downloads a binary, and check.go checks its version and compatibility.
//   - process.go and edge.go exec the selected binary for jacod and for the edge.
//   - guard.go is the watchdog that kills a version that hangs during its trial.
//   - upgrader.go is the loop that drives all this on a running node.
package upgrade
