// Package crash tests guarantee G5 (see docs/develop/architecture.md) on one node. It kills jacod and the
// engine at random times during deploys, and checks that no container is duplicated, lost or
// needlessly restarted.
//
// JACO_CRASH_SEED repeats the delays of an earlier run. With -short, each test has 4 rounds instead of 50.
package crash
