package remote

import (
	"context"
	"net/http"
	"net/netip"
)

// client is what a proxy has told of a request.
type client struct {
	address netip.Addr
	scheme  string // empty: not told
	host    string // empty: not told
}

type key struct{}

func fromContext(ctx context.Context) (client, bool) {
	c, ok := ctx.Value(key{}).(client)
	return c, ok
}

// Address returns the IP address of the client that sent r, without a port. It is empty if the
// request came over no network.
func Address(r *http.Request) string {
	if c, ok := fromContext(r.Context()); ok {
		return c.address.String()
	}
	return textOf(addressOf(r.RemoteAddr))
}

// Network returns what stands for one client in limits by address: an IPv4 address itself, and of
// an IPv6 address the /64, in which a client may choose any address. It returns any other text
// unchanged.
func Network(address string) string {
	a, err := netip.ParseAddr(address)
	if err != nil || !a.Is6() {
		return address
	}
	return netip.PrefixFrom(a, 64).Masked().String()
}

// Scheme returns http or https, as the client sees it.
func Scheme(r *http.Request) string {
	if c, ok := fromContext(r.Context()); ok && c.scheme != "" {
		return c.scheme
	}
	if r.TLS != nil {
		return "https"
	}
	return "http"
}

// Host returns the host, with its port if there is one, to which the client sent r.
func Host(r *http.Request) string {
	if c, ok := fromContext(r.Context()); ok && c.host != "" {
		return c.host
	}
	return r.Host
}

func textOf(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

// addressOf reads an address with or without a port. It is the zero Addr if s is neither.
func addressOf(s string) netip.Addr {
	if withPort, err := netip.ParseAddrPort(s); err == nil {
		return plain(withPort.Addr())
	}
	if n := len(s); n > 1 && s[0] == '[' && s[n-1] == ']' {
		s = s[1 : n-1]
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		return netip.Addr{}
	}
	return plain(a)
}

// plain writes an address in the one way in which addresses are compared.
func plain(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }
