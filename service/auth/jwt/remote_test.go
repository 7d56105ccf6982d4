package jwt

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/problem"
)

// site answers requests for documents without a network, so tests need not wait for real time.
type site struct {
	mu    sync.Mutex
	pages map[string]string // by URL; what is missing does not answer
	asked int
}

func (s *site) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked++
	page, ok := s.pages[r.URL.String()]
	if !ok {
		return nil, errors.New("the test's site is down")
	}
	reply := &http.Response{StatusCode: http.StatusOK, Status: "200 OK", Header: http.Header{}, Body: io.NopCloser(strings.NewReader(page)), Request: r}
	if to, ok := strings.CutPrefix(page, "to "); ok {
		reply.StatusCode = http.StatusFound
		reply.Header.Set("Location", to)
	}
	return reply, nil
}

// publish replaces the pages. None are as if the site did not answer.
func (s *site) publish(pages map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pages = pages
}

func (s *site) requests() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.asked
}

const jwks = "https://id.example/keys"

func published(keys map[string]crypto.PublicKey) map[string]string {
	return map[string]string{jwks: string(setOf(keys))}
}

// TestRotation: keys come and go at the URL, and for a while it does not answer.
func TestRotation(t *testing.T) {
	first, second, third := rsaKey(), must(rsa.GenerateKey(rand.Reader, 2048)), ecKey()
	synctest.Test(t, func(t *testing.T) {
		by := func(key any, id string, a jose.SignatureAlgorithm) string {
			return sign(t, a, key, id, bob(claims{"exp": 9999999999}))
		}
		s := &site{}
		v := open(t, config.Issuer{JWKS: jwks}, Options{Transport: s})
		if _, err := v.Verify(t.Context(), by(first, "1", jose.RS256)); !problem.Is(err, problem.Timeout) || !strings.Contains(problem.As(err).Hint, "auth.idp") {
			t.Errorf("without keys: %v", err)
		}
		s.publish(published(map[string]crypto.PublicKey{"1": first.Public()}))
		time.Sleep(retry + time.Second)
		checkGood(t, v, by(first, "1", jose.RS256), "bob")
		checkGood(t, v, by(first, "", jose.RS256), "bob")

		s.publish(published(map[string]crypto.PublicKey{"1": first.Public(), "2": second.Public()}))
		time.Sleep(rest)
		checkGood(t, v, by(second, "2", jose.RS256), "bob")
		checkRefused(t, v, by(second, "1", jose.RS256), "the token's signature is wrong")

		s.publish(nil)
		time.Sleep(time.Hour)
		checkGood(t, v, by(first, "1", jose.RS256), "bob")
		checkRefused(t, v, by(third, "3", jose.ES256), "no key for the token")

		s.publish(published(map[string]crypto.PublicKey{"3": third.Public()}))
		time.Sleep(readAgain)
		checkGood(t, v, by(third, "3", jose.ES256), "bob")
		checkRefused(t, v, by(first, "1", jose.RS256), "no key for the token")
	})
}

// Keys are withdrawn by a set that has none for signatures, and that ends the logins made with them.
func TestWithdrawnKeys(t *testing.T) {
	key := rsaKey()
	one := published(map[string]crypto.PublicKey{"1": key.Public()})
	for name, set := range map[string]string{
		"empty":          `{"keys":[]}`,
		"for encryption": strings.Replace(one[jwks], `"use":"sig"`, `"key_ops":["encrypt"]`, 1),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, notified := &site{}, make(chan struct{}, 10)
				s.publish(one)
				v := open(t, config.Issuer{JWKS: jwks}, Options{Transport: s, KeysWithdrawn: func() { notified <- struct{}{} }})
				token := sign(t, jose.RS256, key, "1", bob(claims{"exp": 9999999999}))
				login := must(v.Verify(t.Context(), token))
				time.Sleep(2 * readAgain)
				if login.Key.Withdrawn() || len(notified) > 0 {
					t.Error("a key that is still published is withdrawn")
				}
				s.publish(map[string]string{jwks: set})
				time.Sleep(2 * readAgain)
				checkRefused(t, v, token, "no key for the token")
				if !login.Key.Withdrawn() || !v.Key(login.Key.ID()).Withdrawn() || len(notified) != 1 {
					t.Errorf("withdrawn: %t, %d notifications", login.Key.Withdrawn(), len(notified))
				}
				s.publish(one)
				time.Sleep(2 * readAgain)
				if must(v.Verify(t.Context(), token)).Key.Withdrawn() {
					t.Error("a key that is published again is withdrawn")
				}
			})
		})
	}
}

// TestStrangeKeysCauseFewRequests: anybody can send tokens with keys that nobody knows.
func TestStrangeKeysCauseFewRequests(t *testing.T) {
	key := rsaKey()
	synctest.Test(t, func(t *testing.T) {
		s := &site{}
		s.publish(published(map[string]crypto.PublicKey{"1": key.Public()}))
		v := open(t, config.Issuer{JWKS: jwks}, Options{Transport: s})
		for i := range 1000 {
			checkRefused(t, v, sign(t, jose.HS256, []byte(secret), fmt.Sprint("x", i), bob(nil)), "no key for the token")
			time.Sleep(100 * time.Millisecond)
		}
		if n := s.requests(); n < 5 || n > 11 {
			t.Errorf("%d requests in 100 seconds", n)
		}
	})
}

// TestDiscovery looks for the keys as OpenID Connect has it.
func TestDiscovery(t *testing.T) {
	key := rsaKey()
	for _, c := range []struct{ name, issuer, says, keys, log string }{
		{"plain", "https://id.example", "https://id.example", jwks, ""},
		{"with a slash", "https://id.example/", "https://id.example/", jwks, ""},
		{"another name", "https://id.example", "https://id.example/", jwks, `called \"https://id.example/\"`},
		{"keys that others could change", "https://id.example", "https://id.example", "http://id.example/keys", "could be read and changed"},
		{"keys of this machine", "https://id.example", "https://id.example", "http://127.0.0.1/keys", "is not https"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, log := &site{}, &lines{}
				pages := published(map[string]crypto.PublicKey{"1": key.Public()})
				pages["https://id.example/.well-known/openid-configuration"] = fmt.Sprintf(`{"issuer":%q,"jwks_uri":%q}`, c.says, c.keys)
				s.publish(pages)
				v := open(t, config.Issuer{Issuer: c.issuer}, Options{Transport: s, Logger: log.logger()})
				_, err := v.Verify(t.Context(), sign(t, jose.RS256, key, "1", bob(claims{"iss": c.issuer})))
				if (err == nil) != (c.log == "") || !strings.Contains(log.String(), c.log) {
					t.Errorf("err = %v, log %s", err, log)
				}
			})
		})
	}
}

// TestRedirects asks a site without a network, so nothing is sent wherever they lead.
func TestRedirects(t *testing.T) {
	t.Parallel()
	s := &site{}
	s.publish(map[string]string{
		jwks:                         string(setOf(map[string]crypto.PublicKey{"1": rsaKey().Public()})),
		"https://id.example/moved":   "to /keys",
		"https://id.example/loop":    "to /loop",
		"https://id.example/out":     "to http://other.example/keys",
		"https://id.example/machine": "to http://127.0.0.1/keys",
		"https://id.example/file":    "to file:///keys",
		"http://other.example/keys":  "{}", "http://127.0.0.1/keys": "{}", "file:///keys": "{}",
	})
	f := newFetcher(s)
	for path, want := range map[string]string{
		"moved": "", "loop": "too often", "out": "could be read and changed", "machine": "is not https", "file": "not a URL",
	} {
		before := s.requests()
		_, err := f.keysAt(t.Context(), must(parseURL("https://id.example/"+path)))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
		if n := s.requests() - before; want != "" && path != "loop" && n != 1 {
			t.Errorf("%s: %d requests", path, n)
		}
	}
}

// TestDocumentsOfAServer reads by HTTP on loopback.
func TestDocumentsOfAServer(t *testing.T) {
	t.Parallel()
	mux := http.NewServeMux()
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(setOf(map[string]crypto.PublicKey{"1": rsaKey().Public()}))
	})
	mux.HandleFunc("/endless", func(w http.ResponseWriter, r *http.Request) {
		for r.Context().Err() == nil {
			if _, err := w.Write(make([]byte, 1<<16)); err != nil {
				return
			}
		}
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	f := newFetcher(transport)
	for path, want := range map[string]string{"/keys": "", "/endless": "is larger than", "/none": "404"} {
		_, err := f.keysAt(t.Context(), must(parseURL(server.URL+path)))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}
