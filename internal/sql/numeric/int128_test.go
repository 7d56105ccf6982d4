package numeric

import (
	"math/big"
	"math/rand/v2"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestInt128AgainstBig(t *testing.T) {
	suite.Long(t)
	g := rand.New(rand.NewPCG(seed.Of(t), 0))
	random := func() Int128 {
		u := Int128{Hi: int64(g.Uint64()), Lo: g.Uint64()}
		switch g.IntN(4) {
		case 0:
			u = Int128Of(int64(g.Uint64()))
		case 1:
			u = Int128Of(g.Int64N(21) - 10)
		case 2:
			u = Int128{Hi: int64(g.Uint64()) >> g.IntN(64), Lo: g.Uint64()}
		}
		return u
	}
	bigOf := func(a Int128) *big.Int {
		b := new(big.Int).Lsh(big.NewInt(a.Hi), 64)
		return b.Add(b, new(big.Int).SetUint64(a.Lo))
	}
	check := func(op string, a, b, got Int128, ok bool, want *big.Int) {
		if fits := want.Cmp(bigOf(MinInt128())) >= 0 && want.Cmp(bigOf(MaxInt128())) <= 0; ok != fits || ok && bigOf(got).Cmp(want) != 0 {
			t.Fatalf("%s %s %s: got %s, %v, want %s", bigOf(a), op, bigOf(b), bigOf(got), ok, want)
		}
	}
	for range 100_000 {
		a, b := random(), random()
		x, y := bigOf(a), bigOf(b)
		sum, ok := a.Add(b)
		check("+", a, b, sum, ok, new(big.Int).Add(x, y))
		diff, ok := a.Sub(b)
		check("-", a, b, diff, ok, new(big.Int).Sub(x, y))
		product, ok := a.Mul(b)
		check("*", a, b, product, ok, new(big.Int).Mul(x, y))
		if a.Cmp(b) != x.Cmp(y) {
			t.Fatalf("cmp(%s, %s)", x, y)
		}
		if string(AppendInt128(nil, a)) != x.String() {
			t.Fatalf("text of %s is %s", x, AppendInt128(nil, a))
		}
		if !b.IsZero() && (a != MinInt128() || b != Int128Of(-1)) {
			quo, rem := a.QuoRem(b)
			wantQuo, wantRem := new(big.Int).QuoRem(x, y, new(big.Int))
			check("/", a, b, quo, true, wantQuo)
			check("%", a, b, rem, true, wantRem)
		}
	}
}
