package pgcrypto

import (
	"bytes"
	"cmp"
	"crypto"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
	"github.com/ProtonMail/go-crypto/openpgp/s2k"

	"kalamlog.dev/kalam/internal/problem"
)

// maxPlainBytes limits what a compressed message expands to.
const maxPlainBytes = 32 << 20

var ciphers = map[string]packet.CipherFunction{
	"aes": packet.CipherAES128, "aes128": packet.CipherAES128, "aes192": packet.CipherAES192, "aes256": packet.CipherAES256,
}

// configOf reads a list of options such as "cipher-algo=aes256, compress-algo=1".
func configOf(options string) (*packet.Config, error) {
	c := &packet.Config{DefaultCipher: packet.CipherAES128, S2KConfig: &s2k.Config{Hash: crypto.SHA256, S2KCount: 1 << 17}}
	for option := range strings.SplitSeq(strings.ToLower(strings.Join(strings.Fields(options), "")), ",") {
		name, value, _ := strings.Cut(option, "=")
		switch n, err := strconv.ParseUint(value, 10, 26); {
		case slices.Contains([]string{"", "s2k-mode=3", "convert-crlf=0", "disable-mdc=0"}, option):
		case name == "cipher-algo" && ciphers[value] != 0:
			c.DefaultCipher = ciphers[value]
		case err == nil && name == "compress-algo" && n <= uint64(packet.CompressionZLIB):
			c.DefaultCompressionAlgo = packet.CompressionAlgo(n)
		case err == nil && name == "compress-level" && n <= packet.BestCompression:
			c.CompressionConfig = &packet.CompressionConfig{Level: int(n)}
		case err == nil && name == "s2k-count":
			c.S2KConfig.S2KCount = int(n)
		case err == nil && (name == "unicode-mode" || name == "sess-key"): // text is in UTF-8, and there is always a session key
		default:
			return nil, problem.New(problem.Unsupported, "the PGP option %.100q is not supported", option)
		}
	}
	return c, nil
}

// Encrypt returns an OpenPGP message.
func Encrypt(data, password, options string, isText bool) ([]byte, error) {
	c, err := configOf(options)
	if err != nil {
		return nil, err
	}
	var message bytes.Buffer
	w, err := openpgp.SymmetricallyEncrypt(&message, []byte(password), &openpgp.FileHints{IsBinary: !isText}, c)
	if err != nil {
		return nil, err
	}
	_, err = io.WriteString(w, data)
	err = cmp.Or(err, w.Close())
	return message.Bytes(), err
}

// Decrypt is the inverse of Encrypt.
func Decrypt(message, password, options string, isText bool) (string, error) {
	if _, err := configOf(options); err != nil {
		return "", err
	}
	switch data, binary, err := open(message, password); {
	case err != nil:
		return "", invalid("39000", "Wrong key or corrupt data")
	case len(data) > maxPlainBytes:
		return "", invalid("54000", "the message has more than %d MiB", maxPlainBytes>>20)
	case isText && (binary || !utf8.Valid(data)):
		return "", invalid("39000", "Not text data")
	default:
		return string(data), nil
	}
}

var errLayout = errors.New("pgcrypto: unexpected packet")

// open accepts only one key packet of version 4 without Argon2, so that a message cannot demand much
// time or memory.
func open(message, password string) (data []byte, binary bool, err error) {
	const keyTag, protectedTag, version, iterated = 3, 18, 4, 3
	packets := packet.NewOpaqueReader(strings.NewReader(message))
	key, err := packets.Next()
	if err != nil || key.Tag != keyTag || len(key.Contents) < 3 || key.Contents[0] != version || key.Contents[2] > iterated {
		return nil, false, errLayout
	}
	if body, err := packets.Next(); err != nil || body.Tag != protectedTag || !bytes.HasPrefix(body.Contents, []byte{1}) {
		return nil, false, errLayout
	}
	var asked error
	m, err := openpgp.ReadMessage(strings.NewReader(message), nil, func([]openpgp.Key, bool) (_ []byte, err error) {
		err, asked = asked, io.EOF // it asks again after a wrong password
		return []byte(password), err
	}, nil)
	if err != nil {
		return nil, false, err
	}
	data, err = io.ReadAll(io.LimitReader(m.UnverifiedBody, maxPlainBytes+1))
	return data, m.LiteralData.IsBinary, err
}
