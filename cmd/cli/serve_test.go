package cli

import (
	"net"
	"testing"
)

func TestReachable(t *testing.T) {
	t.Parallel()
	everywhere, here := &net.TCPAddr{IP: net.IPv6unspecified, Port: 2900}, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 2900}
	for want, got := range map[string]string{
		"http://localhost:2900": reachable(everywhere, false), "https://localhost:2900": reachable(everywhere, true), "https://127.0.0.1:2900": reachable(here, true),
	} {
		if got != want {
			t.Errorf("the address is %s, want %s", got, want)
		}
	}
}
