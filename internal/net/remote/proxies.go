package remote

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Proxies are the networks whose word on the client of a request is believed. The zero value
// believes nobody.
type Proxies struct {
	Headers  Headers
	networks []netip.Prefix
}

// Headers is the kind of headers that proxies set.
type Headers string

// The kinds of headers.
const (
	EitherHeaders Headers = ""
	XForwarded    Headers = "x-forwarded" // X-Forwarded-For, -Proto and -Host
	Forwarded     Headers = "forwarded"   // RFC 7239
)

// ParseProxies reads addresses such as 10.0.0.7 and networks such as 10.0.0.0/8.
func ParseProxies(list []string) (Proxies, error) {
	var p Proxies
	for _, s := range list {
		network, err := netip.ParsePrefix(s)
		if a := addressOf(s); err != nil && a.IsValid() {
			network, err = a.Prefix(a.BitLen())
		}
		if err != nil {
			return Proxies{}, fmt.Errorf("%q is neither an address nor a network: want one such as 10.0.0.7 or 10.0.0.0/8", s)
		}
		p.networks = append(p.networks, network.Masked())
	}
	return p, nil
}

func (p Proxies) include(a netip.Addr) bool {
	return slices.ContainsFunc(p.networks, func(n netip.Prefix) bool { return n.Contains(a) })
}

// Resolve returns ctx, the context of r, with what a trusted proxy tells of the client. It returns
// ctx unchanged if r came from somebody else, or within a connection whose client is known.
func (p Proxies) Resolve(ctx context.Context, r *http.Request) context.Context {
	if len(p.networks) == 0 {
		return ctx
	}
	if _, known := fromContext(ctx); known {
		return ctx
	}
	sender := addressOf(r.RemoteAddr)
	if !p.include(sender) {
		return ctx
	}
	return context.WithValue(ctx, key{}, p.ask(sender, r.Header))
}

// ask reads the headers. A proxy writes one kind and may pass on the other as a client has forged
// it, so unless p names the kind, only what both agree on is believed.
func (p Proxies) ask(sender netip.Addr, h http.Header) client {
	standard, common := forwarded(h), xForwarded(h)
	switch {
	case p.Headers == XForwarded, p.Headers == EitherHeaders && len(standard) == 0:
		return p.pick(sender, common)
	case p.Headers == Forwarded, len(common) == 0:
		return p.pick(sender, standard)
	}
	c, other := p.pick(sender, standard), p.pick(sender, common)
	if c.address != other.address {
		return client{address: sender}
	}
	if c.scheme != other.scheme {
		c.scheme = ""
	}
	if c.host != other.host {
		c.host = ""
	}
	return c
}

// FromOtherMachine reports whether the headers of r show that a proxy, trusted or not, has forwarded
// it, and do not show that the client is on this machine.
func FromOtherMachine(r *http.Request) bool {
	hops := slices.Concat(forwarded(r.Header), xForwarded(r.Header))
	for _, name := range []string{"X-Real-Ip", "Cf-Connecting-Ip", "True-Client-Ip"} {
		for _, client := range r.Header[name] {
			hops = append(hops, hop{client: client})
		}
	}
	if len(hops) == 0 {
		return len(r.Header["Via"]) > 0
	}
	return slices.ContainsFunc(hops, func(h hop) bool { return !addressOf(h.client).IsLoopback() })
}

// pick returns the client among the hops of a request, whose last one is told by sender: each
// trusted proxy is believed about the hop before it.
func (p Proxies) pick(sender netip.Addr, hops []hop) client {
	c := client{address: sender}
	for _, h := range slices.Backward(hops) {
		if h.scheme != "" {
			c.scheme = h.scheme
		}
		if h.host != "" {
			c.host = h.host
		}
		a := addressOf(h.client)
		if !a.IsValid() { // unknown, or hidden on purpose
			return c
		}
		c.address = a
		if !p.include(a) {
			return c
		}
	}
	return c
}

// hop is what a proxy tells of one request that it took.
type hop struct{ client, scheme, host string }

// xForwarded reads X-Forwarded-For, -Proto and -Host. Those lists may be shorter than the first:
// they are matched from their ends, where the nearest proxy writes.
func xForwarded(h http.Header) []hop {
	clients, schemes, hosts := listOf(h, "X-Forwarded-For"), listOf(h, "X-Forwarded-Proto"), listOf(h, "X-Forwarded-Host")
	hops := make([]hop, max(len(clients), min(1, len(schemes)+len(hosts))))
	for i := range hops {
		back := len(hops) - i
		hops[i] = hop{client: fromEnd(clients, back), scheme: schemeOf(fromEnd(schemes, back)), host: fromEnd(hosts, back)}
	}
	return hops
}

func fromEnd(list []string, back int) string {
	if back > len(list) {
		return ""
	}
	return list[len(list)-back]
}

// listOf returns the elements of all headers of one name, in their order.
func listOf(h http.Header, name string) []string {
	var all []string
	for _, line := range h.Values(name) {
		for element := range strings.SplitSeq(line, ",") {
			all = append(all, strings.TrimSpace(element))
		}
	}
	return all
}

// forwarded reads the header of RFC 7239.
func forwarded(h http.Header) []hop {
	var hops []hop
	for _, element := range splitUnquoted(strings.Join(h.Values("Forwarded"), ","), ',') {
		var one hop
		for _, pair := range splitUnquoted(element, ';') {
			name, value, _ := strings.Cut(strings.TrimSpace(pair), "=")
			value = strings.Trim(value, `"`)
			switch strings.ToLower(name) {
			case "for":
				one.client = value
			case "proto":
				one.scheme = schemeOf(value)
			case "host":
				one.host = value
			}
		}
		hops = append(hops, one)
	}
	return hops
}

// splitUnquoted splits s at the separators outside of quoted strings. It reads from the end, where
// the nearest proxy writes, so that a quote that a client has left open hides nothing of the proxy's.
func splitUnquoted(s string, separator byte) (parts []string) {
	if s == "" {
		return nil
	}
	end, quoted := len(s), false
	for i := len(s) - 1; i >= 0; i-- {
		switch {
		case s[i] == '"':
			if backslashes := i - len(strings.TrimRight(s[:i], `\`)); backslashes%2 == 0 {
				quoted = !quoted
			}
		case s[i] == separator && !quoted:
			parts, end = append(parts, s[i+1:end]), i
		}
	}
	parts = append(parts, s[:end])
	slices.Reverse(parts)
	return parts
}

// schemeOf returns a scheme that this server knows, else nothing.
func schemeOf(s string) string {
	if s = strings.ToLower(s); s == "http" || s == "https" {
		return s
	}
	return ""
}
