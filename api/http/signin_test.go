package http

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/service/auth"
)

func TestWaitingForAPositionChecksTheCallerAgain(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql("CREATE USER ann")
	ann, err := s.options.Auth.Renew(identity.Caller{Name: "ann"})
	must(t, err)
	ctx := identity.NewContext(t.Context(), ann)
	before, err := s.server.reader.Position(ctx, "latest")
	must(t, err)
	s.sql("DROP USER ann")
	for _, token := range []string{"latest", before.String()} {
		if _, err := s.server.reader.Position(ctx, token); !problem.Is(err, problem.Unauthorized) {
			t.Errorf("at_least=%s: %v", token, err)
		}
	}
}

// TestSignIn sends requests to a server that requires authentication.
func TestSignIn(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE items (id BIGINT PRIMARY KEY); CREATE USER ann PASSWORD 'secret'; GRANT SELECT ON SCHEMA "default" TO ann; CREATE ROLE member`)
	closed := s.beside(t, func(o *Options) {
		var err error
		// With a running clock, slow guesses on a busy machine would stay within the permitted rate.
		frozen := clock.NewManual(time.Now())
		o.Auth, err = auth.New(auth.Options{Log: o.Log, Materializer: o.Materializer, Writer: o.Writer, Clock: frozen})
		must(t, err)
	})
	ann := "Basic YW5uOnNlY3JldA=="

	refused := closed.do(http.MethodGet, "/v1/auth/me", nil)
	closed.checkError(refused, "nobody", problem.Unauthorized)
	if got := strings.Join(refused.header.Values("WWW-Authenticate"), ", "); got != `Bearer realm="kalam", Basic realm="kalam", charset="UTF-8"` {
		t.Errorf("the challenge is %s", got)
	}
	if got := closed.do(http.MethodGet, "/v1/auth/me", nil, "Sec-Fetch-Mode", "cors").header.Values("WWW-Authenticate"); len(got) != 1 {
		t.Errorf("the browser of a page would ask for a password: %q", got)
	}
	closed.checkError(closed.do(http.MethodGet, "/v1/auth/me", nil, "Authorization", ann[:len(ann)-4]), "a wrong password", problem.Unauthorized)
	closed.checkError(closed.do(http.MethodPost, "/v1/auth/token", strings.NewReader("{}"), "Authorization", ann), "no impersonator", problem.Forbidden)

	var me wire.Me
	closed.do(http.MethodGet, "/v1/auth/me", nil, "Authorization", ann).decode(t, &me)
	if me.User != "ann" || me.Role != "ann" || me.Superuser || len(me.Schemas["default"]) != 1 || me.Schemas["default"][0] != "SELECT" || len(me.Tables) != 0 {
		t.Errorf("ann is %+v", me)
	}

	s.sql(`GRANT impersonator TO ann; GRANT member TO ann`)
	for _, seconds := range []string{"-1", "86401", "18446744134", "-18446744013", "36028797018963968", "9223372036854775807"} {
		body := strings.NewReader(`{"user": "u1", "ttl_seconds": ` + seconds + `}`)
		closed.checkError(closed.do(http.MethodPost, "/v1/auth/token", body, "Authorization", ann), seconds, problem.BadRequest)
	}
	var token wire.TokenReply
	closed.do(http.MethodPost, "/v1/auth/token", strings.NewReader(`{"user": "u1", "role": "member", "ttl_seconds": 60}`), "Authorization", ann).decode(t, &token)
	me = wire.Me{}
	closed.do(http.MethodGet, "/v1/auth/me", nil, "Authorization", "Bearer "+token.Token).decode(t, &me)
	if me.User != "u1" || me.Role != "member" || !me.Foreign || me.Expires == nil || !me.Expires.Equal(token.Expires) {
		t.Errorf("the user of a service is %+v, until %s", me, token.Expires)
	}

	var last answer
	for i := range 100 {
		last = closed.do(http.MethodGet, "/v1/auth/me", nil, "Authorization", "Basic "+strings.Repeat("QUFB", i)+"YTpi")
		if last.status == http.StatusTooManyRequests {
			break
		}
	}
	closed.checkError(last, "guessing", problem.RateLimited)
	if last.header.Get("Retry-After") == "" {
		t.Error("it is not said when to try again")
	}
	if a := closed.do(http.MethodGet, "/v1/auth/me", nil, "Authorization", ann); a.status != http.StatusOK {
		t.Errorf("ann beside somebody who guesses: %d, %s", a.status, a.body)
	}
}
