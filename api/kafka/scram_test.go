package kafka

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
)

// upsert is a change as Kafka's tools send it; the length of the password is that of the mechanism.
func upsert(user string, mechanism int8, iterations int32) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
	u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
	u.Name, u.Mechanism, u.Iterations, u.Salt = user, mechanism, iterations, []byte("salt")
	u.SaltedPassword = bytes.Repeat([]byte{7}, int(32*mechanism))
	return u
}

func remove(user string, mechanism int8) kmsg.AlterUserSCRAMCredentialsRequestDeletion {
	return kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: mechanism}
}

func TestSCRAMCredentialsAreSet(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	k.write(must(ddl.Edit(k.state.Catalog()).Roles().CreateRole(&rights.Role{Name: "boss", CanLogin: true, Superuser: true}).Result())(t))
	k.write(must(ddl.Edit(k.state.Catalog()).Logins().SetPassword("boss", credential.Store("boss")).Result())(t))
	given := credential.FormatVerifiers([]credential.Verifier{credential.NewVerifier(credential.SCRAMSHA512, 4096, []byte("salt"), make([]byte, 64))})
	k.write(must(ddl.Edit(k.state.Catalog()).Logins().SetPassword("bob", credential.Stored{Hash: given}).Result())(t))
	type (
		sets    = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion
		removes = []kmsg.AlterUserSCRAMCredentialsRequestDeletion
	)
	wrongSize := upsert("ann", 1, 4096)
	wrongSize.SaltedPassword = wrongSize.SaltedPassword[1:]
	for name, c := range map[string]struct {
		as      string
		set     sets
		removed removes
		begins  string // the statement that is run
		has     []credential.Mechanism
		code    errcode.Code
	}{
		"a new password":             {set: sets{upsert("ann", 1, 4096)}, begins: `ALTER USER "ann" PASSWORD 'S`, has: credential.Mechanisms[:1]},
		"of both mechanisms":         {set: sets{upsert("ann", 1, 4096), upsert("ann", 2, 8192)}, begins: `ALTER USER "ann" PASSWORD 'S`, has: credential.Mechanisms},
		"beside one given before":    {set: sets{upsert("bob", 1, 4096)}, begins: `ALTER USER "bob" PASSWORD 'S`, has: credential.Mechanisms},
		"in the place of one":        {set: sets{upsert("bob", 2, 4096)}, begins: `ALTER USER "bob" PASSWORD 'S`, has: credential.Mechanisms[1:]},
		"of oneself":                 {as: "ann", set: sets{upsert("ann", 1, 4096)}, begins: `ALTER USER "ann" PASSWORD 'S`, has: credential.Mechanisms[:1]},
		"of somebody else":           {as: "ann", set: sets{upsert("bob", 1, 4096)}, code: errcode.ClusterAuthorization},
		"a new user":                 {set: sets{upsert(`e"ve`, 1, 4096)}, begins: `CREATE USER "e""ve" PASSWORD 'S`, has: credential.Mechanisms[:1]},
		"the only one is removed":    {removed: removes{remove("bob", 2)}, begins: `ALTER USER "bob" PASSWORD NULL`},
		"one of two is removed":      {removed: removes{remove("ann", 2)}, begins: `ALTER USER "ann" PASSWORD 'S`, has: credential.Mechanisms[:1]},
		"both are removed":           {removed: removes{remove("ann", 2), remove("ann", 1)}, begins: `ALTER USER "ann" PASSWORD NULL`},
		"none is there to remove":    {removed: removes{remove("bob", 1)}, code: errcode.ResourceNotFound},
		"of nobody":                  {removed: removes{remove("eve", 1)}, code: errcode.ResourceNotFound},
		"too few iterations":         {set: sets{upsert("ann", 1, 4095)}, code: errcode.UnacceptableCredential},
		"too many iterations":        {set: sets{upsert("ann", 1, 1<<30)}, code: errcode.UnacceptableCredential},
		"without a name":             {set: sets{upsert("", 1, 4096)}, code: errcode.UnacceptableCredential},
		"a password of another size": {set: sets{wrongSize}, code: errcode.UnacceptableCredential},
		"an unknown mechanism":       {set: sets{upsert("ann", 3, 4096)}, code: errcode.UnsupportedMechanism},
		"twice":                      {set: sets{upsert("ann", 1, 4096), upsert("ann", 1, 4096)}, code: errcode.DuplicateResource},
		"set and removed":            {set: sets{upsert("ann", 1, 4096)}, removed: removes{remove("ann", 1)}, code: errcode.DuplicateResource},
	} {
		if c.as == "" {
			c.as = "boss"
		}
		q := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		q.Upsertions, q.Deletions = c.set, c.removed
		r := must(q.RequestWith(t.Context(), k.as(c.as, c.as)))(t)
		ran := strings.Join(k.ran.take(), "; ")
		if len(r.Results) != 1 || r.Results[0].ErrorCode != c.code || !strings.HasPrefix(ran, c.begins) || (ran == "") != (c.begins == "") {
			t.Errorf("%s: %q, and the answer %+v", name, ran, r.Results)
			continue
		}
		_, text, _ := strings.Cut(ran, "'")
		all := credential.ParseVerifiers(strings.TrimSuffix(text, "'"))
		if len(all) != len(c.has) || len(all) > 0 && !credential.IsPasswordHash(strings.TrimSuffix(text, "'")) {
			t.Errorf("%s: the password is %q", name, text)
		}
		for _, m := range c.has {
			if len((credential.Stored{Hash: strings.TrimSuffix(text, "'")}).For(m)) != 1 {
				t.Errorf("%s: the password has no verifier for %s: %s", name, m, text)
			}
		}
	}
	if r := must(kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(t.Context(), k.as("boss", "boss")))(t); len(r.Results) != 3 {
		t.Errorf("the users are %+v", r.Results)
	}
	q := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for _, name := range []string{"ann", "bob", "eve", "ann"} {
		q.Users = append(q.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	r := must(q.RequestWith(t.Context(), k.as("boss", "boss")))(t)
	if len(r.Results) != 4 || len(r.Results[0].CredentialInfos) != 2 || r.Results[1].CredentialInfos[0].Iterations != 4096 ||
		r.Results[2].ErrorCode != errcode.ResourceNotFound || r.Results[3].ErrorCode != errcode.DuplicateResource {
		t.Errorf("the credentials are %+v", r.Results)
	}
}
