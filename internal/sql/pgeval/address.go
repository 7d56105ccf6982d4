package pgeval

import (
	"cmp"
	"net"
	"net/netip"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

func addressFunctions() []builtin.Extension {
	text := func(p netip.Prefix, withMask bool) datum.Value {
		return datum.TextOf(string(pgvalue.AppendAddress(nil, p, withMask)))
	}
	host := func(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }
	return []builtin.Extension{
		ofAddress("text(BLOB) TEXT", func(p netip.Prefix) datum.Value { return text(p, true) }),
		ofAddress("host(BLOB) TEXT", func(p netip.Prefix) datum.Value { return text(host(p.Addr()), false) }),
		ofAddress("masklen(BLOB) INTEGER", func(p netip.Prefix) datum.Value { return datum.IntOf(datum.Integer, int64(p.Bits())) }),
		ofAddress("family(BLOB) INTEGER", func(p netip.Prefix) datum.Value {
			return datum.IntOf(datum.Integer, int64(choose(p.Addr().Is4(), 4, 6)))
		}),
		ofAddress("network(BLOB) BLOB", func(p netip.Prefix) datum.Value { return pgvalue.AddressKey(p.Masked()) }),
		ofAddress("netmask(BLOB) BLOB", func(p netip.Prefix) datum.Value {
			mask, _ := netip.AddrFromSlice(net.CIDRMask(p.Bits(), p.Addr().BitLen()))
			return pgvalue.AddressKey(host(mask))
		}),
		define("pg_inet_set_masklen(BLOB, INTEGER) BLOB", setMaskLength),
		define("pg_inet_test(BLOB, BLOB, TEXT) BOOLEAN", testNetworks),
	}
}

func ofAddress(declaration string, f func(netip.Prefix) datum.Value) builtin.Extension {
	return define("pg_inet_"+declaration, func(_ *meter.Budget, v []datum.Value) (datum.Value, error) { return f(pgvalue.AddressOf(v[0])), nil })
}

func setMaskLength(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	address, bits := pgvalue.AddressOf(v[0]).Addr(), int(v[1].Int())
	p := netip.PrefixFrom(address, choose(bits == -1, address.BitLen(), bits))
	if !p.IsValid() {
		return datum.Value{}, invalid("22023", "invalid mask length: %d", bits)
	}
	return pgvalue.AddressKey(p), nil
}

// testNetworks applies the operator that the third argument names.
func testNetworks(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	a, b, op := pgvalue.AddressOf(v[0]), pgvalue.AddressOf(v[1]), v[2].Str()
	size := "<=>"[cmp.Compare(b.Bits(), a.Bits())+1] // of the network a, compared with b
	return datum.BoolOf(a.Overlaps(b) && (op == "&&" || strings.IndexByte(op, size) >= 0)), nil
}
