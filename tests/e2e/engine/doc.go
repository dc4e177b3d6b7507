// Package engine runs the tests of agent/docker and mesh/bridge against real Docker engines. Those
// packages skip their live tests when no engine is available. It also checks that volumes survive a prune.
package engine
