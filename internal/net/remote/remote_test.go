package remote

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestWhoIsBelieved(t *testing.T) {
	t.Parallel()
	trusted, err := ParseProxies([]string{"10.0.0.0/8", "::1", "192.0.2.7"})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name    string
		sender  string
		headers []string // names and values
		want    string   // address, scheme and host
	}{
		{"a client by itself", "198.51.100.1:99", nil, "198.51.100.1 http kalam"},
		{"a client that makes up headers", "198.51.100.1:99", []string{"X-Forwarded-For", "10.1.1.1", "X-Forwarded-Proto", "https", "Forwarded", "for=10.1.1.1"}, "198.51.100.1 http kalam"},
		{"a proxy that tells nothing", "10.0.0.1:99", nil, "10.0.0.1 http kalam"},
		{"a proxy", "10.0.0.1:99", []string{"X-Forwarded-For", "198.51.100.1", "X-Forwarded-Proto", "https", "X-Forwarded-Host", "app.example"}, "198.51.100.1 https app.example"},
		{"a proxy that tells the scheme alone", "10.0.0.1:99", []string{"X-Forwarded-Proto", "https"}, "10.0.0.1 https kalam"},
		{"a client that makes up the proxy before", "10.0.0.1:99", []string{"X-Forwarded-For", "203.0.113.9, 198.51.100.1"}, "198.51.100.1 http kalam"},
		{"the same in headers of its own", "10.0.0.1:99", []string{"X-Forwarded-For", "203.0.113.9", "X-Forwarded-For", "198.51.100.1"}, "198.51.100.1 http kalam"},
		{
			"two proxies", "10.0.0.1:99",
			[]string{"X-Forwarded-For", "203.0.113.9, 198.51.100.1, 192.0.2.7", "X-Forwarded-Proto", "https, http"},
			"198.51.100.1 https kalam",
		},
		{"a scheme that a client makes up", "10.0.0.1:99", []string{"X-Forwarded-For", "198.51.100.1", "X-Forwarded-Proto", "https, http"}, "198.51.100.1 http kalam"},
		{"proxies alone", "[::1]:99", []string{"X-Forwarded-For", "10.2.2.2"}, "10.2.2.2 http kalam"},
		{"an address with a port", "10.0.0.1:99", []string{"X-Forwarded-For", "[2001:db8::1]:4711"}, "2001:db8::1 http kalam"},
		{"an IPv4 address as IPv6", "[::ffff:10.0.0.1]:99", []string{"X-Forwarded-For", "::ffff:198.51.100.1"}, "198.51.100.1 http kalam"},
		{"nonsense", "10.0.0.1:99", []string{"X-Forwarded-For", "198.51.100.1, who knows"}, "10.0.0.1 http kalam"},
		{"the standard header", "10.0.0.1:99", []string{"Forwarded", `for="[2001:db8::1]:4711";Proto=https;host=app.example;by=10.0.0.1`}, "2001:db8::1 https app.example"},
		{"a hidden client", "10.0.0.1:99", []string{"Forwarded", `for=198.51.100.1, for=_hidden;proto=https`}, "10.0.0.1 https kalam"},
		{"both headers", "10.0.0.1:99", []string{"Forwarded", `for=198.51.100.1;proto=https`, "X-Forwarded-For", "198.51.100.1", "X-Forwarded-Proto", "https"}, "198.51.100.1 https kalam"},
		{"both headers, a forged host", "10.0.0.1:99", []string{"Forwarded", `for=198.51.100.1;proto=https;host=evil.example`, "X-Forwarded-For", "198.51.100.1"}, "198.51.100.1 http kalam"},
		{"separators in quotes", "10.0.0.1:99", []string{"Forwarded", `for=198.51.100.1;x="a\",for=203.0.113.9;for=203.0.113.9"`}, "198.51.100.1 http kalam"},
		{"a quote that a client leaves open", "10.0.0.1:99", []string{"Forwarded", `for=203.0.113.9;x=", for="[2001:db8::1]"`}, "2001:db8::1 http kalam"},
		{"both headers, one of them made up", "10.0.0.1:99", []string{"Forwarded", "for=203.0.113.9;proto=https", "X-Forwarded-For", "198.51.100.1"}, "10.0.0.1 http kalam"},
		{"no network", "@", nil, " http kalam"},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://kalam/", http.NoBody)
		r.RemoteAddr = c.sender
		for i := 0; i < len(c.headers); i += 2 {
			r.Header.Add(c.headers[i], c.headers[i+1])
		}
		r = r.WithContext(trusted.Resolve(r.Context(), r))
		if got := Address(r) + " " + Scheme(r) + " " + Host(r); got != c.want {
			t.Errorf("%s: have %q, want %q", c.name, got, c.want)
		}
	}
}

func TestOneKindOfHeaders(t *testing.T) {
	t.Parallel()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://kalam/", http.NoBody)
	r.Header.Set("X-Forwarded-For", "198.51.100.1")
	r.Header.Set("Forwarded", "for=203.0.113.9")
	p, _ := ParseProxies([]string{Address(r)})
	for kind, want := range map[Headers]string{XForwarded: "198.51.100.1", Forwarded: "203.0.113.9"} {
		p.Headers = kind
		if got := Address(r.WithContext(p.Resolve(r.Context(), r))); got != want {
			t.Errorf("%s: the address is %s", kind, got)
		}
	}
}

func TestNobodyIsBelievedByDefault(t *testing.T) {
	t.Parallel()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://kalam/", http.NoBody)
	r.RemoteAddr = "127.0.0.1:99"
	r.Header.Set("X-Forwarded-For", "198.51.100.1")
	if got := Address(r.WithContext(Proxies{}.Resolve(r.Context(), r))); got != "127.0.0.1" {
		t.Errorf("the address is %s", got)
	}
	if _, err := ParseProxies([]string{"10.0.0.1", "proxy.example"}); err == nil {
		t.Error("a name is taken for an address")
	}
}

func TestNetwork(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{"198.51.100.1": "198.51.100.1", "2001:db8:1:2:3::4": "2001:db8:1:2::/64", "": ""} {
		if got := Network(address); got != want {
			t.Errorf("%q counts as %q, want %q", address, got, want)
		}
	}
}
