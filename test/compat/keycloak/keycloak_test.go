package keycloak

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/process"
)

// TestKeycloak checks that ann, a user who exists only in Keycloak, can authenticate with its
// tokens, including one signed after a key rotation. Kalam starts first and does not wait for the
// keys.
func TestKeycloak(t *testing.T) {
	p := start(t)
	k := startKalam(t, p.realm)
	run(t, k, "", `CREATE SCHEMA app; CREATE TABLE app.notes (id BIGINT PRIMARY KEY, body TEXT); CREATE ROLE editor; GRANT SELECT, INSERT ON SCHEMA app TO editor`)
	p.makeRealm(t)

	first := p.signIn(t)
	eventually(t, time.Minute, "kalam has the keys", func() error { return try(t.Context(), k, first, `SELECT 1`) })
	var me wire.Me
	if err := k.Call(t.Context(), http.MethodGet, "/v1/auth/me", "", nil, bearer(first), &me); err != nil || me.User == "" || me.Role != "editor" || me.Superuser {
		t.Errorf("kalam knows ann as %+v, %v", me, err)
	}
	run(t, k, first, `INSERT INTO app.notes VALUES (1, 'of ann')`)
	if err := try(t.Context(), k, first, `DROP TABLE app.notes`); err == nil || !strings.Contains(err.Error(), "forbidden") {
		t.Errorf("an editor drops a table: %v", err)
	}
	if err := try(t.Context(), k, first[:len(first)-9]+"AAAAAAAAA", `SELECT 1`); err == nil || !strings.Contains(err.Error(), "unauthorized") {
		t.Errorf("a token with a wrong signature: %v", err)
	}

	p.newKeys(t)
	second := p.signIn(t)
	if strings.Split(first, ".")[0] == strings.Split(second, ".")[0] {
		t.Fatal("both tokens have the same key")
	}
	eventually(t, 15*time.Second, "kalam has the new keys", func() error { return try(t.Context(), k, second, `INSERT INTO app.notes VALUES (2, 'with new keys')`) })
	run(t, k, first, `SELECT * FROM app.notes`)
}

func startKalam(t *testing.T, issuer string) *process.Server {
	t.Helper()
	binary := os.Getenv("KALAM_BINARY")
	if binary == "" {
		t.Fatal("KALAM_BINARY names no binary; make identity does")
	}
	k, err := process.Start(t.Context(), process.Options{Binary: binary, Data: filepath.Join(t.TempDir(), "data"), Env: []string{
		"KALAM_AUTH_KEYCLOAK_ISSUER=" + issuer, "KALAM_AUTH_KEYCLOAK_AUDIENCE=kalam", "KALAM_AUTH_KEYCLOAK_ROLE_CLAIM=$.realm_access.roles",
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		k.Kill()
		if t.Failed() {
			t.Logf("kalam said:\n%s", k.Output())
		}
	})
	return k
}

func run(t *testing.T, k *process.Server, token, sql string) {
	t.Helper()
	if err := try(t.Context(), k, token, sql); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

// try runs statements with a bearer token, or anonymously if the token is empty.
func try(ctx context.Context, k *process.Server, token, sql string) error {
	return k.Call(ctx, http.MethodPost, "/v1/sql", "application/json", strings.NewReader(fmt.Sprintf(`{"sql":%q}`, sql)), bearer(token), nil)
}

func bearer(token string) http.Header {
	if token == "" {
		return nil
	}
	return http.Header{"Authorization": {"Bearer " + token}}
}
