// Package manual reads the commands of the tutorial and of other pages, and limits the length of the tutorial's
// quick start. The suites host and server run the commands.
package manual
