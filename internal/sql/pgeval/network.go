package pgeval

import (
	"math/big"
	"net/netip"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

func networkFunctions() []builtin.Extension {
	return []builtin.Extension{
		ofAddress("text_prefix(BLOB) TEXT", textPrefix),
		ofAddress("supernets(BLOB) JSON", supernets),
		ofAddress("not(BLOB) BLOB", func(p netip.Prefix) datum.Value {
			return withNumber(p, new(big.Int).Xor(addressNumber(p), lowBits(p.Addr().BitLen())))
		}),
		ofAddress("broadcast(BLOB) BLOB", func(p netip.Prefix) datum.Value {
			return withNumber(p, new(big.Int).Or(addressNumber(p), lowBits(p.Addr().BitLen()-max(p.Bits(), 0))))
		}),
		define("pg_inet_add(BLOB, BIGINT) BLOB", addToAddress),
		define("pg_inet_and(BLOB, BLOB) BLOB", combineAddresses("AND", (*big.Int).And)),
		define("pg_inet_or(BLOB, BLOB) BLOB", combineAddresses("OR", (*big.Int).Or)),
		define("pg_inet_distance(BLOB, BLOB) BIGINT", addressDistance),
	}
}

// textPrefix returns a text with which those of all addresses in a network begin.
func textPrefix(p netip.Prefix) datum.Value {
	var prefix []byte
	address, whole := p.Addr().AsSlice(), min(p.Bits(), p.Addr().BitLen()-1)/8
	for i := 0; p.Addr().Is4() && i < whole; i++ {
		prefix = append(strconv.AppendInt(prefix, int64(address[i]), 10), '.')
	}
	for i := 0; p.Addr().Is6() && i+1 < whole && address[i]|address[i+1] != 0; i += 2 { // a zero may be omitted
		prefix = append(strconv.AppendInt(prefix, int64(address[i])<<8|int64(address[i+1]), 16), ':')
	}
	return datum.TextOf(string(prefix))
}

// supernets returns the texts of all cidr values that contain or equal p.
func supernets(p netip.Prefix) datum.Value {
	var all []string
	for bits := range p.Bits() + 1 {
		all = append(all, strconv.Quote(string(pgvalue.AppendAddress(nil, netip.PrefixFrom(p.Addr(), bits).Masked(), true))))
	}
	return datum.StringOf(datum.JSON, "["+strings.Join(all, ",")+"]")
}

func addressNumber(p netip.Prefix) *big.Int { return new(big.Int).SetBytes(p.Addr().AsSlice()) }

func lowBits(n int) *big.Int {
	one := big.NewInt(1)
	return new(big.Int).Sub(new(big.Int).Lsh(one, uint(n)), one)
}

// withNumber returns the key of p with another address, which must fit its family.
func withNumber(p netip.Prefix, n *big.Int) datum.Value {
	address, _ := netip.AddrFromSlice(n.FillBytes(p.Addr().AsSlice()))
	return pgvalue.AddressKey(netip.PrefixFrom(address, p.Bits()))
}

func addToAddress(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	p := pgvalue.AddressOf(v[0])
	sum := new(big.Int).Add(addressNumber(p), big.NewInt(v[1].Int()))
	if sum.Sign() < 0 || sum.BitLen() > p.Addr().BitLen() {
		return datum.Value{}, invalid("22003", "result is out of range")
	}
	return withNumber(p, sum), nil
}

func sameFamily(verb string, v []datum.Value) (a, b netip.Prefix, err error) {
	a, b = pgvalue.AddressOf(v[0]), pgvalue.AddressOf(v[1])
	if a.Addr().BitLen() != b.Addr().BitLen() {
		err = invalid("22023", "cannot %s inet values of different sizes", verb)
	}
	return a, b, err
}

func combineAddresses(verb string, op func(z, x, y *big.Int) *big.Int) builtin.Evaluator {
	return func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		a, b, err := sameFamily(verb, v)
		if err != nil {
			return datum.Value{}, err
		}
		return withNumber(choose(a.Bits() > b.Bits(), a, b), op(new(big.Int), addressNumber(a), addressNumber(b))), nil
	}
}

func addressDistance(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	a, b, err := sameFamily("subtract", v)
	distance := new(big.Int).Sub(addressNumber(a), addressNumber(b))
	if err == nil && !distance.IsInt64() {
		err = invalid("22003", "result is out of range")
	}
	return datum.IntOf(datum.BigInt, distance.Int64()), err
}
