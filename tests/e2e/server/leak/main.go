// Command leak waits for SIGUSR1, and then allocates memory until the kernel kills it.
package main

import (
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const (
	chunkSize = 1 << 20
	// chunkInterval makes the leak slow enough that the machine stalls before the kernel kills a process.
	chunkInterval = 80 * time.Millisecond
)

func main() {
	start := make(chan os.Signal, 1)
	signal.Notify(start, syscall.SIGUSR1)
	log.Print("waiting for SIGUSR1")
	<-start
	const flags = syscall.MAP_PRIVATE | syscall.MAP_ANONYMOUS | syscall.MAP_POPULATE
	for range time.Tick(chunkInterval) {
		if _, err := syscall.Mmap(-1, 0, chunkSize, syscall.PROT_READ|syscall.PROT_WRITE, flags); err != nil {
			log.Fatalf("allocate memory: %v", err)
		}
	}
}
