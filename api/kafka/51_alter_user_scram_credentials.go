package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
)

func (s *Server) alterUserSCRAMCredentialsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "AlterUserScramCredentials", min: 0, max: 0,
		layout: "(str i8) (str i8 i32 bytes bytes)",
	}, kmsg.NewPtrAlterUserSCRAMCredentialsRequest, s.serveAlterUserSCRAMCredentials)
}

// scramChange is what a request does to one user.
type scramChange struct {
	user    string
	removed []credential.Mechanism
	set     []credential.Verifier
	code    errcode.Code // of the first fault; then nothing is done to the user
	message string
}

func (c *scramChange) fail(code errcode.Code, format string, args ...any) {
	if c.code == errcode.None {
		c.code, c.message = code, fmt.Sprintf(format, args...)
	}
}

// serveAlterUserSCRAMCredentials sets passwords. They come salted and hashed, and are good for every
// way to sign in: see credential.CheckPassword.
func (s *Server) serveAlterUserSCRAMCredentials(
	ctx context.Context, _ *peer, q *kmsg.AlterUserSCRAMCredentialsRequest,
) (kmsg.Response, error) {
	r := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
	for _, c := range scramChanges(q) {
		one := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		one.User = c.user
		if caller, _ := identity.FromContext(ctx); !caller.Admin && caller.Name != c.user {
			one.ErrorCode, one.ErrorMessage = errcode.ClusterAuthorization, new("only administrators change the passwords of others")
		} else if c.code != errcode.None {
			one.ErrorCode, one.ErrorMessage = c.code, &c.message
		} else {
			one.ErrorCode, one.ErrorMessage = s.alterSCRAM(ctx, c)
		}
		r.Results = append(r.Results, one)
	}
	return r, nil
}

// scramChanges returns what a request does, by user in the order in which it names them.
func scramChanges(q *kmsg.AlterUserSCRAMCredentialsRequest) []*scramChange {
	var all []*scramChange
	of := func(user string, mechanism int8) (*scramChange, credential.Mechanism) {
		i := slices.IndexFunc(all, func(c *scramChange) bool { return c.user == user })
		if i < 0 {
			i = len(all)
			all = append(all, &scramChange{user: user})
		}
		c, m := all[i], scramMechanisms[mechanism]
		switch {
		case user == "":
			c.fail(errcode.UnacceptableCredential, "the name of the user is empty")
		case m == "":
			c.fail(errcode.UnsupportedMechanism, "the SCRAM mechanism %d is unknown", mechanism)
		case slices.Contains(c.removed, m) || slices.ContainsFunc(c.set, func(v credential.Verifier) bool { return v.Mechanism == m }):
			c.fail(errcode.DuplicateResource, "%s is changed twice", m)
		}
		return c, m
	}
	for _, d := range q.Deletions {
		c, m := of(d.Name, d.Mechanism)
		c.removed = append(c.removed, m)
	}
	for _, u := range q.Upsertions {
		c, m := of(u.Name, u.Mechanism)
		switch {
		case u.Iterations < credential.FewestIterations || u.Iterations > credential.MostIterations:
			c.fail(errcode.UnacceptableCredential, "there have to be %d to %d iterations", credential.FewestIterations, credential.MostIterations)
		case len(u.Salt) == 0 || len(u.SaltedPassword) != m.Hash()().Size():
			c.fail(errcode.UnacceptableCredential, "the salt is empty, or the salted password has another length than %s gives", m)
		default:
			c.set = append(c.set, credential.NewVerifier(m, int(u.Iterations), u.Salt, u.SaltedPassword))
		}
	}
	return all
}

// alterSCRAM changes the password of a user, who is made if there is none: that is how Kafka's users
// come into being.
func (s *Server) alterSCRAM(ctx context.Context, c *scramChange) (errcode.Code, *string) {
	if s.o.Auth == nil {
		return errcode.SecurityDisabled, new(noUsers)
	}
	before, given, err := s.verifiersOf(c.user)
	if err != nil {
		return s.refusalOfStatement(err)
	}
	for _, m := range c.removed {
		if !slices.ContainsFunc(before, func(v credential.Verifier) bool { return v.Mechanism == m }) {
			return errcode.ResourceNotFound, new("the user has no credentials for " + string(m))
		}
	}
	if len(c.set) > 0 && !given {
		before = nil // a new password takes the place of one that SQL has set
	}
	after := c.set
	for _, v := range before {
		same := func(w credential.Verifier) bool { return w.Mechanism == v.Mechanism }
		if !slices.Contains(c.removed, v.Mechanism) && !slices.ContainsFunc(after, same) {
			after = append(after, v)
		}
	}
	password := "NULL"
	if len(after) > 0 {
		password = "'" + credential.FormatVerifiers(after) + "'"
	}
	statement := "ALTER USER "
	if !s.o.Materializer.Catalog().Rights().Exists(c.user) {
		statement = "CREATE USER "
	}
	return s.refusalOfStatement(s.o.SQL(ctx, statement+identifier(c.user)+" PASSWORD "+password))
}
