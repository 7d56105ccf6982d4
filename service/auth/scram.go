package auth

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/mutation"
)

// exchange is one sign-in by SCRAM (RFC 5802), by which a client proves to know a password without
// sending it. The client sends two messages.
type exchange struct {
	service   *Service
	mechanism credential.Mechanism
	address   string
	user      string // replaces the name in the first message, unless it is empty

	first    clientFirst
	answer   string // to the first message, empty before it
	nonce    string // the client's, and then the server's
	finished bool   // there is no second try
}

// SCRAM begins a sign-in. address is the client's. step answers a message of the client, and returns
// the caller with the answer to the last one. An error ends the exchange. It is the same whether the
// user, the password or the verifier is missing.
func (s *Service) SCRAM(m credential.Mechanism, address string) (
	step func(ctx context.Context, message string) (answer string, caller *identity.Caller, err error),
) {
	return s.SCRAMFor("", m, address)
}

// SCRAMFor is SCRAM for a protocol that names the user outside the exchange.
func (s *Service) SCRAMFor(user string, m credential.Mechanism, address string) (
	step func(ctx context.Context, message string) (answer string, caller *identity.Caller, err error),
) {
	return (&exchange{service: s, mechanism: m, address: address, user: user}).step
}

func (e *exchange) step(ctx context.Context, message string) (answer string, caller *identity.Caller, err error) {
	defer func() { e.service.noteRefusal(e.first.name, e.address, err) }()
	if e.answer == "" {
		e.answer, err = e.begin(ctx, message)
		return e.answer, nil, err
	}
	if answer, err = e.finish(ctx, message); err != nil {
		return "", nil, err
	}
	c, err := e.service.caller(e.first.name, identity.Login{Address: e.address})
	if err != nil {
		return "", nil, err
	}
	return answer, &c, nil
}

// begin reads who signs in and answers with the salt.
func (e *exchange) begin(ctx context.Context, message string) (answer string, err error) {
	var ok bool
	if e.first, ok = parseClientFirst(message, e.user); !ok {
		return "", problem.New(problem.Unauthorized, "the message does not begin %s without channel binding", e.mechanism)
	}
	if e.first.token {
		return "", problem.New(problem.Unauthorized, "tokens do not sign in by %s, but by OAUTHBEARER or PLAIN", e.mechanism)
	}
	all, err := e.service.verifiers(ctx, e.first.name, e.mechanism)
	if err != nil {
		return "", err
	}
	e.nonce = e.first.nonce + rand.Text()
	v := all[0] // the others have the same salt
	return fmt.Sprintf("r=%s,s=%s,i=%d", e.nonce, base64.StdEncoding.EncodeToString(v.Salt), v.Iterations), nil
}

// finish checks the client's proof. It counts as a guess, as a password does.
func (e *exchange) finish(ctx context.Context, message string) (answer string, err error) {
	// The password may have changed since the first message.
	all, err := e.service.verifiers(ctx, e.first.name, e.mechanism)
	if err != nil {
		return "", err
	}
	guesses := e.service.passwords.guesses
	a, wait := guesses.begin(e.first.name, remote.Network(e.address))
	if wait > 0 {
		return "", tooManyGuesses(wait)
	}
	last, ok := parseClientFinal(message)
	// librdkafka before 2.6.1, as in Debian's kcat, has its own nonce twice. The server's is there all
	// the same, so the message is no older than the exchange.
	ok = ok && last.binding == e.first.header && (last.nonce == e.nonce || last.nonce == e.first.nonce+e.nonce)
	ok, e.finished = ok && !e.finished, true
	for _, v := range all {
		if signature, proven := v.Prove(e.first.bare+","+e.answer+","+last.withoutProof, last.proof); proven && ok {
			guesses.succeed(a)
			return "v=" + base64.StdEncoding.EncodeToString(signature), nil
		}
	}
	return "", problem.New(problem.Unauthorized, "the user or the password is wrong, or it was set before this server knew SCRAM: "+
		"then sign in once by PLAIN or over HTTP, or set it anew with ALTER USER")
}

// verifiers returns those of a user for a mechanism. Who has none gets one that no password has, with
// a salt that stays the same, so that strangers do not learn which users exist.
func (s *Service) verifiers(ctx context.Context, name string, m credential.Mechanism) ([]credential.Verifier, error) {
	if len(name) <= longestName {
		stored, err := s.Stored(name)
		if err != nil {
			return nil, err
		}
		if all := stored.For(m); len(all) > 0 {
			return all, nil
		}
	}
	key, err := s.key(ctx, credential.SaltKey)
	return []credential.Verifier{credential.Decoy(m, key, name)}, err
}

// Stored returns what is kept of a user's password.
func (s *Service) Stored(name string) (p credential.Stored, err error) {
	if p.Hash, err = s.secrets.get(passwordKind, name); err == nil && p.Hash != "" {
		p.Verifiers, err = s.secrets.get(scramKind, name)
	}
	return p, err
}

// The times of keepVerifiers.
const (
	longestKeep = time.Second // for which a sign-in may wait
	keepPause   = time.Minute // after a failure
)

// keepVerifiers stores the verifiers of a password that was found right, if it has none: it was set
// by an earlier release, or as a hash. If that fails, as it does while no node leads, a later sign-in
// tries again: this one has succeeded.
func (s *Service) keepVerifiers(ctx context.Context, name, hash, password string) {
	p, err := s.Stored(name)
	if err != nil || p.Hash != hash || p.HasVerifiers() || clock.Micros(s.clock) < s.keepAfter.Load() {
		return
	}
	_, _, _ = s.keeping.Do(name, func() (any, error) {
		verifiers := credential.VerifiersOf(hash, password) // slow, so not within the deadline
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), longestKeep)
		defer cancel()
		op := mutation.Upsert
		if p.Verifiers == "" {
			op = mutation.Insert // a password that is set meanwhile has its own
		}
		err := s.write(ctx, op, scramKind, name, verifiers)
		if err != nil && !problem.Is(err, problem.DuplicateKey) {
			s.keepAfter.Store(clock.Micros(s.clock) + keepPause.Microseconds())
		}
		return nil, nil
	})
}

// clientFirst is the first message of a client: a header about channel binding, which Kafka does not
// use, and for whom the client signs in; then the name and a nonce.
type clientFirst struct {
	header string // with both commas
	bare   string // what follows
	name   string
	nonce  string
	token  bool // the name is a delegation token's (KIP-48)
}

func parseClientFirst(message, user string) (m clientFirst, ok bool) {
	parts := strings.SplitN(message, ",", 3)
	if len(parts) < 3 || parts[0] != "n" && parts[0] != "y" {
		return m, false
	}
	m.header, m.bare = parts[0]+","+parts[1]+",", parts[2]
	fields := strings.Split(m.bare, ",")
	if len(fields) < 2 {
		return m, false
	}
	name, named := strings.CutPrefix(fields[0], "n=")
	if m.name, ok = unescape(name); user != "" {
		m.name, ok = user, true
	}
	nonce, hasNonce := strings.CutPrefix(fields[1], "r=")
	m.nonce = nonce
	for _, extension := range fields[2:] {
		m.token = m.token || extension == "tokenauth=true"
	}
	// nobody signs in for somebody else
	forItself := parts[1] == "" || parts[1] == "a="+name
	return m, ok && named && m.name != "" && hasNonce && nonce != "" && forItself
}

// unescape returns a name in which commas and equals signs are written as =2C and =3D.
func unescape(name string) (string, bool) {
	rest := strings.NewReplacer("=2C", "", "=3D", "").Replace(name)
	return strings.NewReplacer("=2C", ",", "=3D", "=").Replace(name), !strings.Contains(rest, "=")
}

// clientFinal is the last message of a client.
type clientFinal struct {
	binding      string // the header of the first message once more
	nonce        string
	proof        []byte // that the client knows the password
	withoutProof string
}

func parseClientFinal(message string) (m clientFinal, ok bool) {
	at := strings.LastIndex(message, ",p=")
	if at < 0 {
		return m, false
	}
	m.withoutProof = message[:at]
	fields := strings.Split(m.withoutProof, ",")
	if len(fields) < 2 || !strings.HasPrefix(fields[0], "c=") || !strings.HasPrefix(fields[1], "r=") {
		return m, false
	}
	m.nonce = fields[1][2:]
	binding, err := base64.StdEncoding.DecodeString(fields[0][2:])
	if err != nil {
		return m, false
	}
	m.binding = string(binding)
	m.proof, err = base64.StdEncoding.DecodeString(message[at+3:])
	return m, err == nil
}
