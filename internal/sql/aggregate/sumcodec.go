package aggregate

import (
	"encoding/binary"
	"math/big"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Append appends the stored form of s. Equal sums have equal bytes.
func (s *RunningSum) Append(dst []byte) []byte {
	if dst = binary.AppendVarint(dst, s.count); s.count == 0 {
		return dst
	}
	f := s.floats
	if f == nil {
		if dst = appendVarints(dst, 0, s.whole.hi, int64(s.whole.mid), int64(s.whole.lo)); s.excess != nil {
			dst = append(dst, s.excess.String()...)
		}
		return dst
	}
	// The finite part is an odd integer times a power of two.
	exponent := f.finite.MantExp(nil) - int(f.finite.MinPrec())
	mantissa, _ := new(big.Float).SetMantExp(&f.finite, -exponent).Int(nil)
	dst = appendVarints(dst, 1, f.nans, f.infinite, f.negative, int64(exponent), int64(mantissa.Sign()))
	return append(dst, mantissa.Bytes()...)
}

func appendVarints(dst []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		dst = binary.AppendVarint(dst, n)
	}
	return dst
}

// DecodeSum reads the complete output of RunningSum.Append. The error is ErrMalformed.
func DecodeSum(src []byte) (s RunningSum, err error) {
	next := func() int64 {
		v, n := binary.Varint(src)
		if n <= 0 {
			err = datum.ErrMalformed
			return 0
		}
		src = src[n:]
		return v
	}
	if s.count = next(); s.count == 0 {
		return s, err
	}
	if next() == 0 {
		s.whole = int192{hi: next(), mid: uint64(next()), lo: uint64(next())}
		if err != nil || len(src) == 0 {
			return s, err
		}
		excess, ok := datum.ParseExact(string(src))
		if s.excess = &excess; !ok {
			return s, datum.ErrMalformed
		}
		return s, nil
	}
	f := newFloatSum()
	f.nans, f.infinite, f.negative = next(), next(), next()
	exponent, sign := next(), next()
	f.finite.SetMantExp(f.finite.SetInt(new(big.Int).SetBytes(src)), int(exponent))
	if sign < 0 {
		f.finite.Neg(&f.finite)
	}
	s.floats = f
	return s, err
}
