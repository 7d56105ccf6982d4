package pgcrypto

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// Cipher is a block cipher without authentication, as the functions encrypt and decrypt use it.
type Cipher struct {
	block           cipher.Block
	vector          [aes.BlockSize]byte
	chained, padded bool
}

var cipherName = regexp.MustCompile(`^(?:aes|rijndael)(-cbc|-ecb)?(?:/pad:(pkcs|none))?$`)

// NewCipher takes a name such as aes-cbc/pad:pkcs. It truncates the key and the initialization vector, or
// fills them with zeros.
func NewCipher(name, key, vector string) (_ *Cipher, err error) {
	parts := cipherName.FindStringSubmatch(strings.ToLower(name))
	if parts == nil {
		return nil, problem.New(problem.Unsupported, "the cipher %.100q is not supported", name).WithHint("use aes, aes-cbc or aes-ecb")
	}
	c, whole := &Cipher{chained: parts[1] != "-ecb", padded: parts[2] != "none"}, make([]byte, min(max((len(key)+7)/8*8, 16), 32))
	copy(whole, key)
	copy(c.vector[:], vector)
	c.block, err = aes.NewCipher(whole)
	return c, err
}

// Encrypt may overwrite data.
func (c *Cipher) Encrypt(data []byte) ([]byte, error) {
	if missing := aes.BlockSize - len(data)%aes.BlockSize; c.padded {
		data = append(data, padding(missing)...)
	}
	if !c.apply(data, cipher.NewCBCEncrypter, c.block.Encrypt) {
		return nil, invalid("39000", "encrypt error: Encryption failed")
	}
	return data, nil
}

// Decrypt is the inverse of Encrypt.
func (c *Cipher) Decrypt(data []byte) ([]byte, error) {
	ok := c.apply(data, cipher.NewCBCDecrypter, c.block.Decrypt) && (!c.padded || len(data) > 0)
	if ok && c.padded {
		data, ok = bytes.CutSuffix(data, padding(min(max(int(data[len(data)-1]), 1), aes.BlockSize)))
	}
	if !ok {
		return nil, invalid("39000", "decrypt error: Decryption failed")
	}
	return data, nil
}

func padding(n int) []byte { return bytes.Repeat([]byte{byte(n)}, n) }

// apply reports whether data consists of whole blocks.
func (c *Cipher) apply(data []byte, chain func(cipher.Block, []byte) cipher.BlockMode, single func(dst, src []byte)) bool {
	switch {
	case len(data)%aes.BlockSize != 0:
		return false
	case c.chained:
		chain(c.block, c.vector[:]).CryptBlocks(data, data)
	default:
		for block := range slices.Chunk(data, aes.BlockSize) {
			single(block, block)
		}
	}
	return true
}
