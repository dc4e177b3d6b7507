// Package push compares the time of a deploy on one node with the time that the Docker Engine alone
// needs to start the same containers.
package push
