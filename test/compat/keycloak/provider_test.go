package keycloak

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/port"
)

const adminPassword = "the admin's"

// provider is a running Keycloak with the realm shop.
type provider struct {
	url   string
	realm string // URL of the realm, which is also the issuer
}

// start starts the Keycloak installation in the directory KEYCLOAK, without persistent storage. It
// does not wait until Keycloak is ready.
func start(t *testing.T) *provider {
	t.Helper()
	dir := os.Getenv("KEYCLOAK")
	if dir == "" {
		t.Skip("KEYCLOAK names no directory; make identity does")
	}
	address, release, err := port.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	host, number, _ := strings.Cut(address, ":")
	p := &provider{url: "http://" + address, realm: "http://" + address + "/realms/shop"}
	cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "bin", "kc.sh"), "start-dev", "--db=dev-mem", "--cache=local",
		"--http-host="+host, "--http-port="+number, "--hostname="+p.url)
	cmd.Env = append(os.Environ(), "KC_BOOTSTRAP_ADMIN_USERNAME=admin", "KC_BOOTSTRAP_ADMIN_PASSWORD="+adminPassword)
	// The script starts Java as a child, so the whole process group must be killed.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	said := &output{}
	cmd.Stdout, cmd.Stderr = said, said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // killed when the test's context was cancelled
		if t.Failed() {
			t.Logf("Keycloak said:\n%s", said)
		}
	})
	return p
}

type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// makeRealm creates the realm as soon as Keycloak responds.
func (p *provider) makeRealm(t *testing.T) {
	t.Helper()
	realm, err := os.ReadFile("testdata/shop.json")
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, 5*time.Minute, "Keycloak answers", func() error {
		_, err := ask(t.Context(), http.DefaultClient, http.MethodGet, p.url+"/realms/master", "", "")
		return err
	})
	p.administer(t, "/admin/realms", string(realm))
}

// newKeys adds an RSA key pair to the realm and makes it the active signing key.
func (p *provider) newKeys(t *testing.T) {
	t.Helper()
	p.administer(t, "/admin/realms/shop/components", `{"name":"next","providerId":"rsa-generated","providerType":"org.keycloak.keys.KeyProvider",
		"config":{"priority":["200"],"enabled":["true"],"active":["true"],"algorithm":["RS256"],"keySize":["2048"]}}`)
}

func (p *provider) administer(t *testing.T, path, body string) {
	t.Helper()
	token := tokenIn(t, p.url+"/realms/master", url.Values{"grant_type": {"password"}, "client_id": {"admin-cli"}, "username": {"admin"}, "password": {adminPassword}})
	if _, err := ask(t.Context(), http.DefaultClient, http.MethodPost, p.url+path, body, token); err != nil {
		t.Fatal(err)
	}
}

// signIn returns an access token for ann. Like a browser, it submits Keycloak's login page, which
// redirects to the application with a code (the OpenID Connect authorization code flow).
func (p *provider) signIn(t *testing.T) string {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	var back *url.URL
	const application = "http://127.0.0.1/back" // needs no listener
	browser := &http.Client{Jar: jar, CheckRedirect: func(next *http.Request, _ []*http.Request) error {
		if strings.HasPrefix(next.URL.String(), application) {
			back = next.URL
			return http.ErrUseLastResponse
		}
		return nil
	}}
	query := url.Values{"client_id": {"web"}, "response_type": {"code"}, "scope": {"openid"}, "redirect_uri": {application}}
	page, err := ask(t.Context(), browser, http.MethodGet, p.realm+"/protocol/openid-connect/auth?"+query.Encode(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	form := regexp.MustCompile(`action="([^"]+)"`).FindStringSubmatch(page)
	if form == nil {
		t.Fatalf("Keycloak's page has no form:\n%s", page)
	}
	answer := url.Values{"username": {"ann"}, "password": {"a password"}}
	if page, err = ask(t.Context(), browser, http.MethodPost, html.UnescapeString(form[1]), answer.Encode(), ""); err != nil || back == nil {
		t.Fatalf("ann is not signed in: %v\n%s", err, page)
	}
	return tokenIn(t, p.realm, url.Values{
		"grant_type": {"authorization_code"}, "client_id": {"web"}, "redirect_uri": {application}, "code": {back.Query().Get("code")},
	})
}

func tokenIn(t *testing.T, realm string, form url.Values) string {
	t.Helper()
	reply, err := ask(t.Context(), http.DefaultClient, http.MethodPost, realm+"/protocol/openid-connect/token", form.Encode(), "")
	var tokens struct {
		Access string `json:"access_token"`
	}
	if err == nil {
		err = json.Unmarshal([]byte(reply), &tokens)
	}
	if err != nil || tokens.Access == "" {
		t.Fatalf("no token: %v\n%s", err, reply)
	}
	return tokens.Access
}

// ask sends a request with a form body, or with a JSON body if token is set. If the request is
// rejected, the error includes the response.
func ask(ctx context.Context, client *http.Client, method, url, body, token string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if token != "" {
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", "Bearer "+token)
	}
	reply, err := client.Do(r)
	if err != nil {
		return "", err
	}
	defer reply.Body.Close()
	raw, err := io.ReadAll(reply.Body)
	if err == nil && reply.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("%s %s: %s %s", method, url, reply.Status, raw)
	}
	return string(raw), err
}

// eventually calls f until it returns nil.
func eventually(t *testing.T, within time.Duration, what string, f func() error) {
	t.Helper()
	late := time.Now().Add(within)
	for {
		last := time.Now().After(late) // only an attempt after the deadline proves a failure
		err := f()
		if err == nil {
			return
		}
		if last {
			t.Fatalf("%s: not within %s: %v", what, within, err)
		}
		time.Sleep(500 * time.Millisecond)
	}
}
