package numeric

import (
	"encoding/binary"
	"math/bits"
)

// asciiZeros makes characters of eight digits.
const asciiZeros = 0x3030303030303030

// AppendInt appends n in decimal, as strconv.AppendInt does. Long numbers take it little more than
// half the time. It may change seven bytes of dst's capacity behind what it appends.
func AppendInt(dst []byte, n int64) []byte {
	if n < 0 {
		return appendUint(append(dst, '-'), -uint64(n))
	}
	return appendUint(dst, uint64(n))
}

func appendUint(dst []byte, n uint64) []byte {
	if n >= 1e8 {
		return binary.LittleEndian.AppendUint64(appendUint(dst, n/1e8), eightDigits(n%1e8)|asciiZeros)
	}
	digits := eightDigits(n)
	leading := min(bits.TrailingZeros64(digits)/8, 7)
	return binary.LittleEndian.AppendUint64(dst, (digits|asciiZeros)>>(8*leading))[:len(dst)+8-leading]
}

// AppendMicros appends the fractional digits of n millionths, without trailing zeros. n must not
// be 0.
func AppendMicros(dst []byte, n int64) []byte {
	digits := eightDigits(uint64(n) * 100)
	return binary.LittleEndian.AppendUint64(dst, digits|asciiZeros)[:len(dst)+8-bits.LeadingZeros64(digits)/8]
}

// eightDigits returns the digits of a number below 100,000,000, one in each byte, the first in the
// lowest. It halves the number three times, and divides all parts at once by multiplying.
func eightDigits(n uint64) uint64 {
	fours := n/10_000 | n%10_000<<32
	hundreds := fours * 10_486 >> 20 & 0x0000007f_0000007f
	twos := hundreds | (fours-100*hundreds)<<16
	tens := twos * 103 >> 10 & 0x000f_000f_000f_000f
	return tens | (twos-10*tens)<<8
}
