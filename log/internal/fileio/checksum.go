package fileio

import "hash/crc32"

// Checksum returns the CRC-32C of b behind bytes whose checksum is seed.
func Checksum(seed uint32, b []byte) uint32 {
	return crc32.Update(seed, crc32.MakeTable(crc32.Castagnoli), b)
}

// JoinChecksums returns what checksum(first, b) does, from checksum(0, b) and the length of b. A
// checksum is a remainder of polynomials, and each byte that follows multiplies it by x^8.
func JoinChecksums(first, second uint32, length int) uint32 {
	for power := uint32(crcOne >> 8); length > 0; length >>= 1 {
		if length&1 != 0 {
			first = multiplyChecksums(first, power)
		}
		power = multiplyChecksums(power, power)
	}
	return first ^ second
}

// crcOne is the polynomial 1: the lowest bit of a checksum stands for x^31.
const crcOne = 1 << 31

func multiplyChecksums(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		if a&crcOne != 0 {
			product ^= b
		}
		b = b>>1 ^ b&1*crc32.Castagnoli // times x
	}
	return product
}
