package pgvalue

import (
	"fmt"
	"strings"
)

// A bit string is held as its binary digits.

func canonicalBits(text string) (string, error) {
	lower := strings.ToLower(text)
	rest, isHex := strings.CutPrefix(lower, "x")
	if !isHex {
		rest = strings.TrimPrefix(lower, "b")
		if bad := strings.TrimLeft(rest, "01"); bad != "" {
			return "", invalid("22P02", "%s is not a valid binary digit", quoted(bad[:1]))
		}
		return rest, nil
	}
	var out []byte
	for _, c := range rest {
		n := strings.IndexRune(hexDigits, c)
		if n < 0 {
			return "", invalid("22P02", "%s is not a valid hexadecimal digit", quoted(string(c)))
		}
		out = fmt.Appendf(out, "%04b", n)
	}
	return string(out), nil
}

func sendBits(dst []byte, text string) ([]byte, error) {
	packed := make([]byte, (len(text)+7)/8)
	for i := range len(text) {
		packed[i/8] |= (text[i] & 1) << (7 - i%8)
	}
	return append(appendWords(dst, len(text)), packed...), nil
}

func receiveBits(src []byte) (string, error) {
	if len(src) < 4 || (int(network.Uint32(src))+7)/8 != len(src)-4 {
		return "", errBinary
	}
	text := make([]byte, network.Uint32(src))
	for i := range text {
		text[i] = '0' + src[4+i/8]>>(7-i%8)&1
	}
	return string(text), nil
}
