package kafka

import (
	"context"
	"io"

	"kalamlog.dev/kalam/api/kafka/security"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
)

// Auth says who clients are: *auth.Service. The address is the client's, without its port.
type Auth interface {
	// Nobody returns the caller who has not signed in.
	Nobody(address string) (identity.Caller, error)
	Password(ctx context.Context, name, password, address string) (identity.Caller, error)
	Bearer(ctx context.Context, token, address string) (identity.Caller, error)
	// SCRAM begins a sign-in that takes two messages of the client. step answers one, and returns the
	// caller with the answer to the last.
	SCRAM(m credential.Mechanism, address string) (step Step)
	security.Credentials
	// Renew returns the caller with what it may do now.
	Renew(c identity.Caller) (identity.Caller, error)
}

// Step is what Auth.SCRAM returns.
type Step = func(ctx context.Context, message string) (answer string, caller *identity.Caller, err error)

// callerOf returns on whose behalf the client's next request runs. It is asked for each request, so
// a grant or a token that was revoked is of no use any more. Who may not be signed in any more has
// no rights, and its connection ends with the next answer: another one has to sign in.
func (s *Server) callerOf(p *peer) identity.Caller {
	if s.o.Auth == nil {
		return identity.Root
	}
	var c identity.Caller
	var err error
	if p.signedIn {
		c, err = s.o.Auth.Renew(p.caller)
	} else {
		c, err = s.o.Auth.Nobody(p.remote)
	}
	if err != nil {
		return identity.Caller{Login: identity.Login{Address: p.remote}}
	}
	return c
}

// tokenEnded reports whether the token by which the client has signed in is not valid any more.
func (s *Server) tokenEnded(p *peer) bool {
	at := p.caller.Login.Expires
	return p.signedIn && at != 0 && at <= clock.Micros(s.o.Clock)
}

// count counts the connection of p as the caller's, and no longer as that of the caller before.
func (s *Server) count(p *peer, caller identity.Caller) error {
	if p.release != nil {
		p.release()
	}
	p.release = func() {}
	if s.o.Connect == nil {
		return nil
	}
	release, err := s.o.Connect(&caller)
	if err == nil {
		p.release = release
	}
	return err
}

// loginWatch closes a connection whose user may no longer sign in. Checking each request is not
// enough: an idle connection would stay open and count against the limits of its user.
type loginWatch struct {
	conn    io.Closer
	clock   clock.Clock
	expires int64 // of the token, in microseconds; 0: never
}

// CallerChanged implements callers.Follower. A client whose token has expired can still re-authenticate.
func (w loginWatch) CallerChanged(ended *problem.Error) {
	if ended != nil && (w.expires == 0 || clock.Micros(w.clock) < w.expires) {
		_ = w.conn.Close()
	}
}

// watchLogin starts a loginWatch for a client that has signed in. It ends with unwatchLogin.
func (s *Server) watchLogin(p *peer) {
	if s.o.Callers == nil || p.caller.Login.Open {
		return
	}
	w := loginWatch{p.conn, s.o.Clock, p.caller.Login.Expires}
	p.watched = s.o.Callers.Watch(p.caller)
	p.watched.Follow(w)
	w.CallerChanged(p.watched.Ended())
}

func (p *peer) unwatchLogin() {
	if p.watched != nil {
		p.watched.Close()
		p.watched = nil
	}
}
