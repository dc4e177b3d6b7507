// Package delivery plays a team's week on a staging cluster and a production cluster that follow one
// repository. It covers environments, builds from CI, a forge's commits, verified promotion
// and a one-off command, and checks after each step that no node has stopped syncing.
package delivery
