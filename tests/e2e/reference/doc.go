// Package reference compares JACO with the real Docker Compose: the result of reading a project, the
// requests that create its containers, and the behaviour of those containers.
package reference
