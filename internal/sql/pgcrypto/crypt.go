// Package pgcrypto implements the hashes, password hashes and symmetric encryption of PostgreSQL's
// extension pgcrypto, in formats that it can read.
package pgcrypto

import (
	"cmp"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"hash"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/blowfish" //nolint:staticcheck // package bcrypt does not accept a salt

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

var hashes = map[string]func() hash.Hash{
	"md5": md5.New, "sha1": sha1.New, "sha224": sha256.New224, "sha256": sha256.New, "sha384": sha512.New384, "sha512": sha512.New,
}

// Hash returns the algorithm with a name.
func Hash(name string) (func() hash.Hash, error) {
	if h := hashes[strings.Replace(strings.ToLower(name), "sha-", "sha", 1)]; h != nil {
		return h, nil
	}
	return nil, invalid("22023", "Cannot use %.100q: No such hash algorithm", name)
}

func invalid(state, format string, args ...any) error {
	return problem.New(problem.InvalidValue, format, args...).WithState(state)
}

// SaltBytes is the number of random bytes that Salt needs.
const SaltBytes = 16

// The costs of bcrypt are logarithms of its rounds, which cannot be canceled.
const (
	minCost, defaultCost, maxCost = 4, 6, 15
	stepsPerRound                 = 1500
)

var (
	bcryptEncoding = base64.NewEncoding("./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789").WithPadding(base64.NoPadding)
	bcryptSetting  = regexp.MustCompile(`^(\$2[aby]\$(\d\d)\$)([./A-Za-z0-9]{22})`)
)

func errAlgorithm() error {
	return problem.New(problem.Unsupported, "this salt or algorithm is not supported").WithHint("use gen_salt('bf') with a cost of at most %d, or gen_salt('md5')", maxCost)
}

// Salt returns a setting for Crypt. A cost of 0 selects the default.
func Salt(algorithm string, cost int, random []byte) (string, error) {
	switch salt, name := bcryptEncoding.EncodeToString(random), strings.ToLower(algorithm); {
	case name == "md5" && cmp.Or(cost, md5Rounds) == md5Rounds:
		return md5Prefix + salt[:md5Salt], nil
	case name == "md5", name == "bf" && cmp.Or(cost, defaultCost) < minCost:
		return "", invalid("22023", "gen_salt: Incorrect number of rounds")
	case name == "bf" && cost <= maxCost:
		return fmt.Sprintf("$2a$%02d$%s", cmp.Or(cost, defaultCost), salt), nil
	}
	return "", errAlgorithm()
}

// Crypt hashes a password. setting is a result of Salt or of Crypt.
func Crypt(b *meter.Budget, password, setting string) (string, error) {
	if salt, ok := strings.CutPrefix(setting, md5Prefix); ok {
		if err := b.Spend(datum.Cost{Steps: md5Rounds * int64(md5.BlockSize+len(password))}); err != nil {
			return "", err
		}
		salt, _, _ = strings.Cut(salt[:min(len(salt), md5Salt)], "$")
		return md5Crypt(password, strings.ToValidUTF8(salt, "")), nil
	}
	parts := bcryptSetting.FindStringSubmatch(setting)
	if parts == nil {
		return "", errAlgorithm()
	}
	cost, _ := strconv.Atoi(parts[2]) // the pattern has checked both
	salt, _ := bcryptEncoding.DecodeString(parts[3])
	if cost < minCost || cost > maxCost {
		return "", errAlgorithm()
	}
	if err := b.Spend(datum.Cost{Steps: stepsPerRound << cost}); err != nil {
		return "", err
	}
	sum, err := bcrypt([]byte(password+"\x00"), salt, cost)
	return parts[1] + bcryptEncoding.EncodeToString(salt) + bcryptEncoding.EncodeToString(sum), err
}

// bcrypt follows Provos and Mazières, "A Future-Adaptable Password Scheme".
func bcrypt(key, salt []byte, cost int) ([]byte, error) {
	c, err := blowfish.NewSaltedCipher(key, salt)
	if err != nil {
		return nil, err
	}
	for range 1 << cost {
		blowfish.ExpandKey(key, c)
		blowfish.ExpandKey(salt, c)
	}
	sum := []byte("OrpheanBeholderScryDoubt")
	for block := range slices.Chunk(sum, blowfish.BlockSize) {
		for range 64 {
			c.Encrypt(block, block)
		}
	}
	return sum[:len(sum)-1], nil
}

const (
	md5Prefix = "$1$"
	md5Salt   = 8
	md5Rounds = 1000
)

func md5Of(parts ...string) string {
	sum := md5.Sum([]byte(strings.Join(parts, "")))
	return string(sum[:])
}

// md5Crypt is the password hash of FreeBSD.
func md5Crypt(password, salt string) string {
	parts := []string{password, md5Prefix, salt, strings.Repeat(md5Of(password, salt, password), len(password)/md5.Size+1)[:len(password)]}
	for n := len(password); n > 0; n /= 2 {
		parts = append(parts, []string{password[:1], "\x00"}[n%2])
	}
	sum := md5Of(parts...)
	for i := range md5Rounds {
		ends := []string{sum, password}
		sum = md5Of(ends[i%2], strings.Repeat(salt, min(i%3, 1)), strings.Repeat(password, min(i%7, 1)), ends[1-i%2])
	}
	const digits = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	out := []byte(md5Prefix + salt + "$")
	for _, group := range [][]int{{0, 6, 12}, {1, 7, 13}, {2, 8, 14}, {3, 9, 15}, {4, 10, 5}, {11}} {
		n := 0
		for _, i := range group {
			n = n<<8 | int(sum[i])
		}
		for range len(group) + 1 {
			out, n = append(out, digits[n%64]), n/64
		}
	}
	return string(out)
}
