//go:build !unix

package http1

import "net"

// canPeek says that isQuiet does not work here, so that net/http sends all requests.
const canPeek = false

func isQuiet(*net.TCPConn) bool { return false }
