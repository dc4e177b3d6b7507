// Package linkwatch reads the kernel's netlink events about interfaces, addresses and routes.
package linkwatch

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Receive passes the kernel's messages to the function handle, until the socket fails or is closed. If the
// socket's buffer has overflowed, the parameter lost is true and there are no messages.
func Receive(socket *nl.NetlinkSocket, handle func(messages []syscall.NetlinkMessage, lost bool)) error {
	for {
		switch messages, from, err := socket.Receive(); {
		case errors.Is(err, unix.ENOBUFS):
			handle(nil, true)
		case err != nil:
			return fmt.Errorf("receive events: %w", err)
		case from.Pid == nl.PidKernel:
			handle(messages, false)
		}
	}
}

// Attribute returns the value of a netlink attribute, or "" if it is missing.
func Attribute(data []byte, kind uint16) string {
	attributes, err := nl.ParseRouteAttr(data)
	if err != nil {
		return ""
	}
	for _, a := range attributes {
		if a.Attr.Type == kind {
			return string(a.Value)
		}
	}
	return ""
}
