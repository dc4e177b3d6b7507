// Package manual reads the commands of the tutorial, and limits the length of its quick start. Suite host
// runs the commands.
package manual
