package proxy

import (
	"testing"

	"kalamlog.dev/kalam/internal/security/identity"
)

func TestCallerKeepsItsRoleAndSettings(t *testing.T) {
	t.Parallel()
	user := identity.Caller{Name: "ann", Login: identity.Login{
		Foreign: true, Role: "member", Claims: `{"org":7}`, Address: "192.0.2.1", Key: checkedKey("k"),
		Settings: identity.NewSettings(map[string]string{"app.tenant": "7"}),
	}}
	sent := user.As("clerk", identity.Origin{SessionUser: "bob"})
	got, err := DecodeCaller(EncodeCaller(sent))
	if err != nil || got.Login.Session() != sent.Login.Session() {
		t.Fatalf("the caller is %+v, %v", got, err)
	}
	if got.Login.Settings = sent.Login.Settings; got != sent {
		t.Errorf("the caller is %+v, want %+v", got, sent)
	}
}
