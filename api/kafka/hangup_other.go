//go:build !linux

package kafka

import "net"

// hasHungUp returns false, because only Linux reports the end of a connection before its data is read.
func hasHungUp(net.Conn) bool { return false }
