package payload

import (
	"math/big"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// appendDecimal appends a decimal as a string. unscaled is a big-endian integer in two's complement.
func appendDecimal(dst, unscaled []byte, scale int) []byte {
	if len(unscaled) > 16 || scale < 0 || scale > 38 {
		return appendBigDecimal(dst, unscaled, scale)
	}
	var hi, lo uint64
	if len(unscaled) > 0 && unscaled[0] >= 0x80 {
		hi, lo = ^uint64(0), ^uint64(0)
	}
	for _, b := range unscaled {
		hi, lo = hi<<8|lo>>56, lo<<8|uint64(b)
	}
	return datum.AppendJSON(dst, datum.DecimalOf(hi, lo, uint8(scale)))
}

// appendBigDecimal is appendDecimal for numbers that no column holds; whoever stores them says so.
func appendBigDecimal(dst, unscaled []byte, scale int) []byte {
	n := new(big.Int).SetBytes(unscaled)
	if len(unscaled) > 0 && unscaled[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(len(unscaled))*8))
	}
	dst = append(n.Append(append(dst, '"'), 10), 'e')
	return append(strconv.AppendInt(dst, -int64(scale), 10), '"')
}
