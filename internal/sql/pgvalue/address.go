package pgvalue

import (
	"encoding/hex"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// AddressKey returns the key of an inet or cidr: the length of the address, the network, the length of
// the mask, and the address.
func AddressKey(p netip.Prefix) datum.Value {
	address := p.Addr().AsSlice()
	return datum.BlobOf(slices.Concat([]byte{byte(len(address))}, p.Masked().Addr().AsSlice(), []byte{byte(p.Bits())}, address))
}

// AddressOf is the inverse of AddressKey. The result is not valid for other values.
func AddressOf(key datum.Value) netip.Prefix {
	s := key.Str()
	if s = s[len(s)/2:]; s == "" {
		return netip.Prefix{}
	}
	address, _ := netip.AddrFromSlice([]byte(s[1:]))
	return netip.PrefixFrom(address, int(s[0]))
}

// AppendAddress omits the mask of a single host unless withMask is set.
func AppendAddress(dst []byte, p netip.Prefix, withMask bool) []byte {
	address := p.Addr()
	if b := address.As16(); [12]byte(b[:]) == [12]byte{} && b[12]|b[13] != 0 { // compatible with IPv4
		dst, address = append(dst, "::"...), netip.AddrFrom4([4]byte(b[12:]))
	}
	if dst = address.AppendTo(dst); withMask || !p.IsSingleIP() {
		dst = numeric.AppendInt(append(dst, '/'), int64(p.Bits()))
	}
	return dst
}

func parseAddress(text string, oid uint32) (datum.Value, error) {
	host, mask, hasMask := strings.Cut(text, "/")
	address, given := parseHost(host)
	bits := address.BitLen()
	if hasMask {
		bits = int(number(mask))
	}
	switch p := netip.PrefixFrom(address, bits); {
	case !p.IsValid() || address.Zone() != "" || hasMask && mask == "" || oid == Inet && bits/8 > given:
		return datum.Value{}, syntaxError(byOID[oid].Name, text)
	case !hasMask && bits/8 > given:
		return datum.Value{}, unsupported("the abbreviated network %s needs a mask", quoted(text))
	case oid == CIDR && p != p.Masked():
		return datum.Value{}, invalid("22P02", "invalid cidr value: %s has bits set to the right of its mask", quoted(text))
	default:
		return AddressKey(p), nil
	}
}

// parseHost also returns how many bytes the text gives. It returns the zero Addr for an invalid text.
func parseHost(text string) (address netip.Addr, given int) {
	if strings.Contains(text, ":") {
		address, _ = netip.ParseAddr(text)
		return address, 16
	}
	var octets [4]byte
	for part := range strings.SplitSeq(text, ".") {
		if given == len(octets) || part == "" || number(part) > 255 {
			return address, 0
		}
		octets[given], given = byte(number(part)), given+1
	}
	return netip.AddrFrom4(octets), given
}

// The binary format has a byte each for the family, the length of the mask, whether the type is cidr,
// and the length of the address, which follows.
const addressHeader = 4

func familyOf(address netip.Addr) byte { return byte(2 + address.BitLen()/128) }

func appendBinaryAddress(dst []byte, p netip.Prefix, oid uint32) []byte {
	address, isNetwork := p.Addr().AsSlice(), byte(0)
	if oid == CIDR {
		isNetwork = 1
	}
	return append(append(dst, familyOf(p.Addr()), byte(p.Bits()), isNetwork, byte(len(address))), address...)
}

func parseBinaryAddress(src []byte, oid uint32) (datum.Value, error) {
	if len(src) < addressHeader || len(src) != addressHeader+int(src[3]) {
		return datum.Value{}, errBinary
	}
	address, _ := netip.AddrFromSlice(src[addressHeader:])
	p := netip.PrefixFrom(address, int(src[1]))
	if !p.IsValid() || src[0] != familyOf(address) || oid == CIDR && p != p.Masked() {
		return datum.Value{}, errBinary
	}
	return AddressKey(p), nil
}

var macText = regexp.MustCompile(strings.ReplaceAll(`^(?i:X{2}(:X{2}){5}|X{2}(-X{2}){5}|X{6}[-:]?X{6}|X{4}(\.X{4}){2}|X{4}(-X{4}){2})$`, "X", "[0-9a-f]"))

func canonicalMAC(text string) (string, error) {
	address, err := sendMAC(nil, trim(text))
	if err != nil || !macText.MatchString(trim(text)) {
		return "", syntaxError("macaddr", text)
	}
	return receiveMAC(address)
}

func sendMAC(dst []byte, text string) ([]byte, error) {
	return hex.AppendDecode(dst, slices.DeleteFunc([]byte(text), func(c byte) bool { return c == ':' || c == '-' || c == '.' }))
}

func receiveMAC(src []byte) (string, error) {
	if len(src) != 6 {
		return "", errBinary
	}
	return net.HardwareAddr(src).String(), nil
}
