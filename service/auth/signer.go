package auth

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/mutation"
)

// signedPrefix begins every token that the server has signed itself.
const signedPrefix = "kalam1."

// signed is what a signed token says. Nothing of it is stored, so every node accepts it and no
// write is needed for one.
type signed struct {
	Ticket  bool            `json:"ticket,omitempty"` // it only opens a stream
	Folder  string          `json:"folder,omitempty"` // a ticket that opens only these files; see FileToken
	At      int64           `json:"at,omitempty"`     // when it was signed, in microseconds
	Until   int64           `json:"until"`            // microseconds
	Name    string          `json:"name,omitempty"`
	Open    bool            `json:"open,omitempty"`
	Foreign bool            `json:"foreign,omitempty"`
	Role    string          `json:"role,omitempty"`
	Claims  json.RawMessage `json:"claims,omitempty"`
	Token   string          `json:"token,omitempty"`
	Scope   *identity.Scope `json:"scope,omitempty"`
	Expires int64           `json:"expires,omitempty"`
	Since   int64           `json:"since,omitempty"`
	Epoch   int64           `json:"epoch,omitempty"`
	By      string          `json:"by,omitempty"`
	BySince int64           `json:"by_since,omitempty"`
	ByRoles string          `json:"by_roles,omitempty"`
	Key     string          `json:"key,omitempty"`

	Password string `json:"password,omitempty"` // the passwordDigest with which a ticket ends
}

// signedOf returns what a token says whose bearer is to be c.
func signedOf(c *identity.Caller) signed {
	l := &c.Login
	t := signed{
		Name: c.Name, Open: l.Open, Foreign: l.Foreign, Role: l.Role, Claims: json.RawMessage(l.Claims), Token: l.Token, Scope: l.Scope,
		Expires: l.Expires, Since: l.Since, Epoch: l.Epoch, By: l.By.Name, BySince: l.By.Since, ByRoles: l.By.Roles,
	}
	if l.Key != nil {
		t.Key = l.Key.ID()
	}
	return t
}

// loginOf is the inverse of signedOf.
func (s *Service) loginOf(t *signed, address string) identity.Login {
	l := identity.Login{
		Open: t.Open, Foreign: t.Foreign, Role: t.Role, Claims: string(t.Claims), Token: t.Token, Signed: t.At, Scope: t.Scope,
		Expires: t.Expires, Since: t.Since, Epoch: t.Epoch, By: identity.Service{Name: t.By, Since: t.BySince, Roles: t.ByRoles}, Address: address,
	}
	if t.Key != "" && s.verifier != nil {
		l.Key = s.verifier.Key(t.Key)
	}
	return l
}

// sign returns t as a token. The first one of a cluster makes its key.
func (s *Service) sign(ctx context.Context, t *signed) (string, error) {
	t.At = clock.Micros(s.clock)
	payload, err := json.Marshal(t)
	if err != nil {
		return "", fmt.Errorf("encode token: %w", err)
	}
	key, err := s.key(ctx, credential.SigningKey)
	if err != nil {
		return "", err
	}
	text := signedPrefix + base64.RawURLEncoding.EncodeToString(payload)
	return text + "." + seal(key, text), nil
}

// key returns a key of the cluster by its purpose. Whoever needs it first makes it.
func (s *Service) key(ctx context.Context, purpose string) (string, error) {
	key, err := s.secrets.get(keyKind, purpose)
	if err != nil || key != "" {
		return key, err
	}
	err = s.write(ctx, mutation.Insert, keyKind, purpose, rand.Text()+rand.Text())
	if err != nil && !problem.Is(err, problem.DuplicateKey) { // another node was quicker
		return "", err
	}
	key, err = s.secrets.get(keyKind, purpose)
	if err == nil && key == "" {
		err = problem.New(problem.Overloaded, "a key of the cluster has not arrived here yet").WithHint("try again")
	}
	return key, err
}

// open returns what a signed token says if it is genuine and valid now.
func (s *Service) openSigned(token string) (*signed, error) {
	bad := problem.New(problem.Unauthorized, "the token is not one of this server")
	text, mac, ok := cutLast(token, '.')
	if !ok {
		return nil, bad
	}
	if genuine, err := s.isSealed(text, mac); err != nil || !genuine {
		return nil, cmp.Or(err, error(bad))
	}
	payload, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(text, signedPrefix))
	if err != nil {
		return nil, bad.Because(err)
	}
	t := new(signed)
	if err := json.Unmarshal(payload, t); err != nil {
		return nil, bad.Because(err)
	}
	now := clock.Micros(s.clock)
	if t.Until <= now {
		return nil, problem.New(problem.Unauthorized, "the token has expired")
	}
	future := now + clock.MaxSkew.Microseconds()
	if t.At > future { // it would outlive its age
		return nil, problem.New(problem.Unauthorized, "the token was signed at a time that is in the future").
			WithHint("get a new token")
	}
	t.At = max(1, min(t.At, now)) // earlier releases do not say it, and who has stolen the key could lie
	// A revocation has removed all earlier keys, so this token follows one that is dated in the future.
	if revoked := s.rights().SignedSince(); revoked > future {
		t.At = revoked
	}
	return t, nil
}

// isSealed reports whether a text was signed with the cluster's key, or one that it had before and
// whose tokens may still be valid.
func (s *Service) isSealed(text, mac string) (bool, error) {
	sealed := func(key string) bool { return key != "" && hmac.Equal([]byte(mac), []byte(seal(key, text))) }
	key, err := s.secrets.get(keyKind, credential.SigningKey)
	if err != nil || sealed(key) {
		return err == nil, err
	}
	old, err := s.secrets.get(keyKind, credential.OldSigningKeys)
	if err != nil {
		return false, err
	}
	for key, until := range credential.ParseOldKeys(old) {
		if until > clock.Micros(s.clock) && sealed(key) {
			return true, nil
		}
	}
	return false, nil
}

func seal(key, text string) string {
	h := hmac.New(sha256.New, []byte(key))
	h.Write([]byte(text))
	return base64.RawURLEncoding.EncodeToString(h.Sum(nil))
}

func cutLast(s string, by byte) (before, after string, ok bool) {
	i := strings.LastIndexByte(s, by)
	if i < 0 {
		return s, "", false
	}
	return s[:i], s[i+1:], true
}
