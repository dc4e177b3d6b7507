// Command udpecho answers each UDP packet on port 9000 with the variable RELEASE.
package main

import (
	"context"
	"fmt"
	"net"
	"os"
)

func main() {
	conn, err := new(net.ListenConfig).ListenPacket(context.Background(), "udp", ":9000")
	for err == nil {
		var client net.Addr
		if _, client, err = conn.ReadFrom(make([]byte, 1)); err == nil {
			_, err = conn.WriteTo([]byte(os.Getenv("RELEASE")), client)
		}
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}
