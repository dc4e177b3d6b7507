// Idle is the only program in the test image. It waits for SIGTERM. The tests generate traffic by
// entering its network namespace.
package main

import (
	"os"
	"os/signal"
	"syscall"
)

func main() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	<-stop
}
