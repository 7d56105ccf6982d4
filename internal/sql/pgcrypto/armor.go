package pgcrypto

import (
	"encoding/base64"
	"regexp"
	"slices"
)

// Armor returns the text form of an OpenPGP message (RFC 4880, section 6).
func Armor(data []byte) string {
	const bytesPerLine = 57
	var lines []byte
	for line := range slices.Chunk(data, bytesPerLine) {
		lines = append(base64.StdEncoding.AppendEncode(lines, line), '\n')
	}
	return "-----BEGIN PGP MESSAGE-----\n\n" + string(lines) + "=" + checksum(data) + "\n-----END PGP MESSAGE-----\n"
}

var armored = regexp.MustCompile(`(?ms)^-----BEGIN.*?\n\r?\n(.*?)^=(\S{4})\s+^-----END`)

// Dearmor is the inverse of Armor. It ignores headers.
func Dearmor(text string) ([]byte, error) {
	if parts := armored.FindStringSubmatch(text); parts != nil {
		if data, err := base64.StdEncoding.DecodeString(parts[1]); err == nil && checksum(data) == parts[2] {
			return data, nil
		}
	}
	return nil, invalid("39000", "Corrupt ascii-armor")
}

// checksum returns the encoded CRC-24.
func checksum(data []byte) string {
	const initial, polynomial = 0xB704CE, 0x1864CFB
	sum := uint32(initial)
	for _, c := range data {
		sum ^= uint32(c) << 16
		for range 8 {
			sum = sum<<1 ^ (sum>>23)*polynomial
		}
	}
	return base64.StdEncoding.EncodeToString([]byte{byte(sum >> 16), byte(sum >> 8), byte(sum)})
}
