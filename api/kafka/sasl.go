package kafka

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
)

// The ways to sign in beside SCRAM: with a user and a password, and with a token.
const (
	mechanismPlain = "PLAIN"
	mechanismToken = "OAUTHBEARER"
)

func (s *Server) serveSASLHandshake(_ context.Context, p *peer, q *kmsg.SASLHandshakeRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrSASLHandshakeResponse()
	r.SupportedMechanisms = []string{mechanismPlain, mechanismToken, string(credential.SCRAMSHA256), string(credential.SCRAMSHA512)}
	switch {
	case q.Version < 1:
		r.ErrorCode = errcode.UnsupportedVersion
	case !slices.Contains(r.SupportedMechanisms, q.Mechanism):
		r.ErrorCode = errcode.UnsupportedMechanism
	default:
		p.mechanism, p.step, p.failure = q.Mechanism, nil, nil
	}
	return r, nil
}

// tokenUser is the user name with which a client that knows PLAIN alone sends a token as password.
const tokenUser = "token"

// serveSASLAuthenticate signs the client in. It may do so again on the same connection, before its
// token expires: the response says when.
func (s *Server) serveSASLAuthenticate(ctx context.Context, p *peer, q *kmsg.SASLAuthenticateRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrSASLAuthenticateResponse()
	r.SASLAuthBytes = []byte{}
	p.signedIn, p.caller = false, identity.Caller{}
	p.unwatchLogin()
	if p.mechanism == "" {
		r.ErrorCode, r.ErrorMessage = errcode.IllegalSASLState, new("SaslHandshake comes first")
		return r, nil
	}
	answer, caller, err := s.signIn(ctx, p, string(q.SASLAuthBytes))
	if err == nil && caller == nil {
		r.SASLAuthBytes = []byte(answer)
		return r, nil // and the next message
	}
	p.mechanism, p.step, p.failure = "", nil, nil
	if err == nil {
		// here clients show the message to people, which they do not when a connection just ends
		if err = p.keepUser(caller); err == nil {
			err = s.count(p, *caller)
		}
		p.refused = err != nil
	}
	if err != nil {
		r.ErrorCode, r.ErrorMessage = errcode.SASLAuthentication, new("the server cannot sign anybody in now")
		if known := problem.As(err); known != nil {
			r.ErrorMessage = new(known.Message)
		} else {
			s.o.Logger.Error("kafka: sign-in failed", "client", p.remote, "error", err)
		}
		return r, nil
	}
	r.SASLAuthBytes = []byte(answer)
	p.signedIn, p.caller = true, *caller
	s.watchLogin(p)
	if at := caller.Login.Expires; at != 0 {
		r.SessionLifetimeMillis = max(1, (at-clock.Micros(s.o.Clock))/int64(time.Millisecond/time.Microsecond))
	}
	return r, nil
}

// user identifies the user of a connection.
type user struct {
	name    string
	foreign bool
}

// keepUser refuses a re-authentication as another user (KIP-368): requests that are in progress
// belong to the first.
func (p *peer) keepUser(c *identity.Caller) error {
	u := user{c.Name, c.Login.Foreign}
	if p.user != nil && *p.user != u {
		return problem.New(problem.Unauthorized, "a connection cannot sign in again as another user")
	}
	p.user = &u
	return nil
}

// signIn answers a message of the client's mechanism. The caller is nil if another message follows.
func (s *Server) signIn(ctx context.Context, p *peer, message string) (answer string, caller *identity.Caller, err error) {
	if s.o.Auth == nil {
		return "", &identity.Root, nil
	}
	if m := credential.Mechanism(p.mechanism); slices.Contains(credential.Mechanisms, m) {
		if p.step == nil {
			p.step = s.o.Auth.SCRAM(m, p.remote)
		}
		return p.step(ctx, message)
	}
	if p.mechanism == mechanismToken {
		return s.signInByToken(ctx, p, message)
	}
	c, err := s.signInByPlain(ctx, p, message)
	return "", &c, err
}

// signInByToken answers a message of OAUTHBEARER (RFC 7628). The answer to a token that is refused is
// a challenge; the exchange fails when the client has acknowledged it.
func (s *Server) signInByToken(ctx context.Context, p *peer, message string) (answer string, caller *identity.Caller, err error) {
	if p.failure != nil {
		return "", nil, p.failure
	}
	token, authorizationID, ok := bearerOf(message)
	if !ok {
		return "", nil, problem.New(problem.Unauthorized, "the message has no bearer token")
	}
	c, err := s.o.Auth.Bearer(ctx, token, p.remote)
	switch {
	case problem.Is(err, problem.Unauthorized):
		p.failure = err
		return `{"status":"invalid_token"}`, nil, nil
	case err == nil && authorizationID != "" && authorizationID != c.Name:
		err = problem.New(problem.Unauthorized, "the authorization id is not the user of the token")
	}
	return "", &c, err
}

// signInByPlain returns the caller with the credentials in a message of PLAIN (RFC 4616).
func (s *Server) signInByPlain(ctx context.Context, p *peer, message string) (identity.Caller, error) {
	parts := strings.Split(message, "\x00") // for whom, who, password
	if len(parts) != 3 || parts[0] != "" && parts[0] != parts[1] {
		return identity.Caller{}, problem.New(problem.Unauthorized, "the message is not a user and a password")
	}
	if parts[1] == tokenUser {
		return s.o.Auth.Bearer(ctx, parts[2], p.remote)
	}
	return s.o.Auth.Password(ctx, parts[1], parts[2], p.remote)
}

// bearerOf returns the token and the optional authorization id in a message such as
// "n,a=USER,\x01auth=Bearer TOKEN\x01\x01".
func bearerOf(message string) (token, authorizationID string, ok bool) {
	header, fields, _ := strings.Cut(message, "\x01")
	if _, id, has := strings.Cut(header, ",a="); has {
		authorizationID = strings.NewReplacer("=2C", ",", "=3D", "=").Replace(strings.TrimSuffix(id, ","))
	}
	for field := range strings.SplitSeq(fields, "\x01") {
		if value, ok := strings.CutPrefix(field, "auth="); ok {
			scheme, token, _ := strings.Cut(value, " ")
			return strings.TrimSpace(token), authorizationID, strings.EqualFold(scheme, "Bearer")
		}
	}
	return "", "", false
}
