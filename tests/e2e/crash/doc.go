// Package crash tests guarantee G5 (see docs/develop/architecture.md) on one node. It kills jacod and the
// engine at random times during deploys, and checks that no container is duplicated, lost or
// needlessly restarted.
package crash
