package postgres

import (
	"cmp"
	"encoding/binary"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/query/call/errorclass"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/profile"
)

// The codes of start-up packets other than protocol versions.
const (
	cancelRequest = 80877102
	sslRequest    = 80877103
	gssRequest    = 80877104
)

const (
	databaseName = "kalam"
	// tokenUser is the user whose password is a token. SCRAM would not reveal the token to the server.
	tokenUser          = "token"
	scramMechanism     = "SCRAM-SHA-256"
	maxCredentialBytes = 64 << 10
	tlsHandshake       = 0x16 // the first byte of TLS
)

// startup takes a connection from its first byte to its first ReadyForQuery.
type startup struct{ *conn }

func (s startup) run() error {
	defer time.AfterFunc(s.server.ClientTimeout, func() { s.terminate(errDisconnected) }).Stop()
	version, body, err := s.negotiate()
	if err != nil {
		return s.lost(err)
	}
	p, err := parseStartup(version, body)
	if err != nil {
		return err
	}
	if s.server.TLS != nil && s.channel == s.socket {
		return problem.New(problem.Unauthorized, "this server requires TLS").WithHint("connect with sslmode=verify-full or sslmode=require")
	}
	if version != pgproto3.ProtocolVersion30 || len(p.extensions) > 0 {
		s.send(&pgproto3.NegotiateProtocolVersion{NewestMinorProtocol: pgproto3.ProtocolVersion30, UnrecognizedOptions: p.extensions})
	}
	caller, err := s.authenticate(p.user)
	if problem.Is(err, problem.Unauthorized) {
		return pgError("28P01", "password authentication failed for user %q", p.user).WithHint("%s", problem.As(err).Message)
	} else if err != nil {
		return err
	}
	s.send(&pgproto3.AuthenticationOk{})
	if p.database != "" && p.database != databaseName && p.database != session.MaintenanceDatabase {
		return pgError("3D000", "database %q does not exist", p.database).WithHint("the only database is %s", databaseName)
	}
	return s.open(caller, p.database, p.settings)
}

// negotiate answers requests for encryption, and returns the start-up message.
func (s startup) negotiate() (version uint32, body []byte, err error) {
	if first, _ := s.in.Peek(1); len(first) > 0 && first[0] == tlsHandshake && s.server.TLS != nil {
		err = s.encrypt()
	}
	for asked := map[uint32]bool{}; err == nil; asked[version] = true {
		switch version, body, err = s.in.packet(); {
		case version == cancelRequest:
			if len(body) > 4 {
				s.server.cancel(binary.BigEndian.Uint32(body), body[4:])
			}
			return 0, nil, errDisconnected
		case version != sslRequest && version != gssRequest, asked[version], s.channel != s.socket:
			return version, body, err
		case version == sslRequest && s.server.TLS != nil:
			s.out = append(s.out, 'S')
			if err = s.flush(); err == nil {
				err = s.encrypt()
			}
		default:
			s.out = append(s.out, 'N')
			err = s.flush()
		}
	}
	return 0, nil, err
}

func (s startup) authenticate(user string) (identity.Caller, error) {
	if user == tokenUser {
		var m pgproto3.PasswordMessage
		if err := s.ask(&pgproto3.AuthenticationCleartextPassword{}, &m); err != nil {
			return identity.Caller{}, err
		}
		return s.server.Auth.Bearer(s.life, m.Password, s.address)
	}
	if caller, err := s.server.Auth.WithoutPassword(user, s.address); err != nil || caller.Name != "" {
		return caller, err
	}
	return s.scram(user)
}

func (s startup) scram(user string) (none identity.Caller, err error) {
	var first pgproto3.SASLInitialResponse
	if err := s.ask(&pgproto3.AuthenticationSASL{AuthMechanisms: []string{scramMechanism}}, &first); err != nil {
		return none, err
	}
	if first.AuthMechanism != scramMechanism {
		return none, violation("client selected an invalid SASL authentication mechanism")
	}
	step := s.server.Auth.SCRAMFor(user, scramMechanism, s.address)
	for m := (pgproto3.SASLResponse{Data: first.Data}); ; {
		answer, caller, err := step(s.life, string(m.Data))
		if err != nil {
			return none, err
		}
		if caller != nil {
			s.send(&pgproto3.AuthenticationSASLFinal{Data: []byte(answer)})
			return *caller, nil
		}
		if err := s.ask(&pgproto3.AuthenticationSASLContinue{Data: []byte(answer)}, &m); err != nil {
			return none, err
		}
	}
}

func (s startup) ask(question pgproto3.BackendMessage, answer pgproto3.FrontendMessage) error {
	s.send(question)
	if err := s.flush(); err != nil {
		return err
	}
	kind, body, err := s.receive(s.life)
	if err == nil && (kind != 'p' || answer.Decode(body) != nil) {
		return violation("expected an authentication response")
	}
	return err
}

// open begins the session of an authenticated caller.
func (s startup) open(caller identity.Caller, database string, settings []parameter) (err error) {
	if err := identity.Require(identity.NewContext(s.life, caller), identity.Connect); err != nil {
		return err
	}
	if s.release, err = s.server.Quotas.Connect(&caller); err != nil {
		return err
	}
	s.caller, s.session, s.cache = s.server.Live.Callers().Watch(caller), s.server.Engine.OpenSession(), s.server.Engine.NewSession()
	s.life = callers.NewContext(s.life, s.caller)
	s.caller.Follow(s.conn)
	if err := cmp.Or(s.server.register(s.conn), s.authorize(s.life, false)); err != nil {
		return err
	}
	s.session.Connect(caller, s.socket.RemoteAddr().String(), s.interrupt)
	s.session.SetRows(s.objects.rows)
	if database == session.MaintenanceDatabase {
		s.session.RestrictToMaintenance()
	}
	if err := s.applyProfile(&caller); err != nil {
		return err
	}
	for _, p := range settings {
		if err := s.session.Configure(p.name, p.value); err != nil {
			return err
		}
	}
	s.report()
	s.send(&pgproto3.BackendKeyData{ProcessID: s.session.ProcessID(), SecretKey: s.secret[:]})
	s.ready()
	return s.flush()
}

// applyProfile checks the privilege CONNECT, and sets the defaults of the database and the role. As in
// PostgreSQL, a default that has become invalid causes only a warning.
func (s startup) applyProfile(caller *identity.Caller) error {
	if err := s.server.Engine.Policies().RefreshCatalog(s.life, caller); err != nil {
		return err
	}
	c := s.server.Engine.Materializer.Catalog()
	if !profile.Allows(c, caller, profile.Connect) {
		return problem.New(problem.Forbidden, "permission denied for database %q", databaseName).WithHint("the user does not have the privilege CONNECT")
	}
	for _, assignment := range profile.Defaults(c, caller) {
		name, value, _ := strings.Cut(assignment, "=")
		if err := s.session.Configure(name, value); err != nil {
			s.notice(errorclass.Problem(err).Message)
		}
	}
	return nil
}
