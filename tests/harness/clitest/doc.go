// Package clitest runs the commands of jaco in a test's process, in a real git clone of a fleet repository. A Team
// also has a node that verifies the repository with the real verifier, but runs no containers.
//
// The commands change the process's directory and environment, so these tests cannot run in parallel.
package clitest
