package credential

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"hash"
	"slices"
	"strconv"
	"strings"

	"github.com/xdg-go/stringprep"
)

// Mechanism is a form of SCRAM (RFC 5802) by its name in SASL.
type Mechanism string

// The mechanisms that Kafka's clients know.
const (
	SCRAMSHA256 Mechanism = "SCRAM-SHA-256"
	SCRAMSHA512 Mechanism = "SCRAM-SHA-512"
)

// Mechanisms are all of them.
var Mechanisms = []Mechanism{SCRAMSHA256, SCRAMSHA512}

// Hash returns the hash function of a mechanism.
func (m Mechanism) Hash() func() hash.Hash {
	if m == SCRAMSHA512 {
		return sha512.New
	}
	return sha256.New
}

// How often a password is hashed. Each client does it anew for each connection, so it is less than a
// hash that the server alone checks would take, and eight times what PostgreSQL and Kafka take.
const (
	Iterations       = 32 << 10
	FewestIterations = 4 << 10 // RFC 7677
	MostIterations   = 4 * Iterations
)

// Verifier is what is stored of a password for clients that prove by SCRAM to know it, without
// sending it.
type Verifier struct {
	Mechanism            Mechanism
	Iterations           int
	Salt                 []byte
	StoredKey, ServerKey []byte
}

// NewVerifier returns the verifier of a password that was salted and hashed already.
func NewVerifier(m Mechanism, iterations int, salt, salted []byte) Verifier {
	sum := m.Hash()()
	sum.Write(keyOf(m, salted, "Client Key"))
	return Verifier{Mechanism: m, Iterations: iterations, Salt: salt, StoredKey: sum.Sum(nil), ServerKey: keyOf(m, salted, "Server Key")}
}

// Decoy returns a verifier that no password has. Its salt is the same for a name each time, like that
// of a user who exists; key keeps others from making it.
func Decoy(m Mechanism, key, name string) Verifier {
	h := hmac.New(sha256.New, []byte(key))
	h.Write([]byte(string(m) + " " + name))
	random := make([]byte, m.Hash()().Size())
	_, _ = rand.Read(random) // never fails
	return Verifier{Mechanism: m, Iterations: Iterations, Salt: h.Sum(nil)[:saltBytes], StoredKey: random, ServerKey: random}
}

func keyOf(m Mechanism, salted []byte, purpose string) []byte {
	h := hmac.New(m.Hash(), salted)
	h.Write([]byte(purpose))
	return h.Sum(nil)
}

// verifierOf hashes a password.
func verifierOf(m Mechanism, iterations int, salt []byte, password string) (Verifier, error) {
	salted, err := pbkdf2.Key(m.Hash(), password, salt, iterations, m.Hash()().Size())
	return NewVerifier(m, iterations, salt, salted), err
}

// verifiersOf returns the verifiers of a password. Some clients normalize it by SASLprep (RFC 4013)
// and others take it as it is typed: where that makes a difference there are two verifiers for each
// mechanism, with the same salt.
func verifiersOf(password string) []Verifier {
	forms := formsOf(password)
	var all []Verifier
	for _, m := range Mechanisms {
		salt := make([]byte, saltBytes)
		_, _ = rand.Read(salt) // never fails
		for _, form := range forms {
			v, err := verifierOf(m, Iterations, salt, form)
			if err != nil { // where only approved cryptography may be used
				return nil
			}
			all = append(all, v)
		}
	}
	return all
}

// formsOf returns the forms in which clients may hash a password.
func formsOf(password string) []string {
	if prepared, err := stringprep.SASLprep.Prepare(password); err == nil && prepared != password && prepared != "" {
		return []string{prepared, password}
	}
	return []string{password}
}

// FormatVerifiers writes verifiers as text, each in the form in which PostgreSQL stores them.
func FormatVerifiers(all []Verifier) string {
	texts := make([]string, len(all))
	for i, v := range all {
		encode := base64.StdEncoding.EncodeToString
		texts[i] = fmt.Sprintf("%s$%d:%s$%s:%s", v.Mechanism, v.Iterations, encode(v.Salt), encode(v.StoredKey), encode(v.ServerKey))
	}
	return strings.Join(texts, " ")
}

// ParseVerifiers reads what FormatVerifiers returns. It returns nil for any other text.
func ParseVerifiers(text string) []Verifier {
	var all []Verifier
	for one := range strings.FieldsSeq(text) {
		v, ok := parseVerifier(one)
		if !ok {
			return nil
		}
		all = append(all, v)
	}
	return all
}

func parseVerifier(text string) (v Verifier, ok bool) {
	parts := strings.FieldsFunc(text, func(r rune) bool { return r == '$' || r == ':' })
	if len(parts) != 5 || strings.Count(text, "$") != 2 {
		return v, false
	}
	v.Mechanism = Mechanism(parts[0])
	if v.Mechanism != SCRAMSHA256 && v.Mechanism != SCRAMSHA512 {
		return v, false
	}
	var err error
	if v.Iterations, err = strconv.Atoi(parts[1]); err != nil || v.Iterations < FewestIterations || v.Iterations > MostIterations {
		return v, false
	}
	for i, to := range []*[]byte{&v.Salt, &v.StoredKey, &v.ServerKey} {
		if *to, err = base64.StdEncoding.DecodeString(parts[2+i]); err != nil {
			return v, false
		}
	}
	size := v.Mechanism.Hash()().Size()
	return v, len(v.StoredKey) == size && len(v.ServerKey) == size
}

// Prove reports whether a client knows the password that has signed the messages of its sign-in with
// proof. The signature proves to the client that the server has the verifier.
func (v Verifier) Prove(messages string, proof []byte) (signature []byte, ok bool) {
	key := keyOf(v.Mechanism, v.StoredKey, messages)
	if len(proof) != len(key) {
		return nil, false
	}
	subtle.XORBytes(key, key, proof)
	sum := v.Mechanism.Hash()()
	sum.Write(key)
	if !hmac.Equal(sum.Sum(nil), v.StoredKey) {
		return nil, false
	}
	return keyOf(v.Mechanism, v.ServerKey, messages), true
}

// fits reports whether a password is that of the verifier.
func (v Verifier) fits(password string) bool {
	for _, form := range formsOf(password) {
		got, err := verifierOf(v.Mechanism, v.Iterations, v.Salt, form)
		if err == nil && hmac.Equal(got.StoredKey, v.StoredKey) {
			return true
		}
	}
	return false
}

// isGiven reports whether verifiers can be a password that somebody gives in this form: one for each
// mechanism at most, since each sign-in with a password pays for all.
func isGiven(all []Verifier) bool {
	for i, v := range all {
		if slices.ContainsFunc(all[:i], func(w Verifier) bool { return w.Mechanism == v.Mechanism }) {
			return false
		}
	}
	return len(all) > 0
}

// Stored is what is kept of a password, in two rows of system.credentials.
type Stored struct {
	Hash string // of kind Password: see CheckPassword
	// Of kind SCRAM: a mark of the hash, and the verifiers of the same password. Without the mark an
	// old password would stay valid if the hash alone is changed, as earlier releases do. It is empty
	// if only the hash is known.
	Verifiers string
}

// Store returns what is kept of a password.
func Store(password string) Stored {
	hash := HashPassword(password)
	return Stored{hash, VerifiersOf(hash, password)}
}

// VerifiersOf returns Stored.Verifiers for a password with a hash.
func VerifiersOf(hash, password string) string {
	hashing <- struct{}{}
	defer func() { <-hashing }()
	return markOf(hash) + " " + FormatVerifiers(verifiersOf(password))
}

// HasVerifiers reports whether the verifiers of the password are stored, or can never be.
func (s Stored) HasVerifiers() bool {
	return strings.HasPrefix(s.Verifiers, markOf(s.Hash)+" ") || ParseVerifiers(s.Hash) != nil
}

// For returns the verifiers of the password for a mechanism, none if it has none.
func (s Stored) For(m Mechanism) []Verifier {
	all := ParseVerifiers(s.Hash)
	if text, ok := strings.CutPrefix(s.Verifiers, markOf(s.Hash)+" "); ok && all == nil {
		all = ParseVerifiers(text)
	}
	return slices.DeleteFunc(all, func(v Verifier) bool { return v.Mechanism != m })
}

func markOf(hash string) string {
	sum := sha256.Sum256([]byte(hash))
	return base64.RawStdEncoding.EncodeToString(sum[:saltBytes])
}
