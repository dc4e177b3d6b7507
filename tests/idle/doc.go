// Package idle is the suite of guarantee G8: with nothing to do, nothing is
// written and the engine is asked only what its events do not tell.
package idle
