package security

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/rights"
)

// scramMechanisms are the mechanisms as the protocol numbers them.
var scramMechanisms = map[int8]credential.Mechanism{1: credential.SCRAMSHA256, 2: credential.SCRAMSHA512}

// verifiersOf returns the verifiers of a user's password, one for each mechanism, and whether they were
// given as such: SQL sets the password itself.
func (s *Service) verifiersOf(user string) (all []credential.Verifier, given bool, err error) {
	stored, err := s.o.Auth.Stored(user)
	for _, m := range credential.Mechanisms {
		if of := stored.For(m); len(of) > 0 {
			all = append(all, of[len(of)-1]) // for clients that take the password as it is typed
		}
	}
	return all, credential.ParseVerifiers(stored.Hash) != nil, err
}

// DescribeUserSCRAMCredentials lists the SCRAM mechanisms of users. It fails if the credentials
// cannot be read.
func (s *Service) DescribeUserSCRAMCredentials(q *kmsg.DescribeUserSCRAMCredentialsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse()
	if s.o.Auth == nil {
		return r, nil
	}
	var names []string
	for _, u := range q.Users {
		names = append(names, u.Name)
	}
	all := len(names) == 0
	if all {
		names = []string{rights.Root}
		for _, role := range s.o.Materializer.Catalog().Rights().Roles() {
			names = append(names, role.Name)
		}
	}
	for i, name := range names {
		if slices.Contains(names[:i], name) && !all {
			r.Results = append(r.Results, scramError(name, errcode.DuplicateResource, "the user is named twice"))
			continue
		}
		found, _, err := s.verifiersOf(name)
		if err != nil {
			return nil, err
		}
		one := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
		one.User = name
		for number, m := range scramMechanisms {
			if at := slices.IndexFunc(found, func(v credential.Verifier) bool { return v.Mechanism == m }); at >= 0 {
				one.CredentialInfos = append(one.CredentialInfos, kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{
					Mechanism: number, Iterations: int32(found[at].Iterations),
				})
			}
		}
		switch {
		case len(one.CredentialInfos) > 0:
			slices.SortFunc(one.CredentialInfos, func(a, b kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo) int {
				return int(a.Mechanism) - int(b.Mechanism)
			})
			r.Results = append(r.Results, one)
		case !all:
			r.Results = append(r.Results, scramError(name, errcode.ResourceNotFound, "the user has no SCRAM credentials"))
		}
	}
	return r, nil
}

func scramError(name string, code errcode.Code, message string) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	r := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
	r.User, r.ErrorCode, r.ErrorMessage = name, code, &message
	return r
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

// AlterUserSCRAMCredentials sets passwords. They come salted and hashed, and are good for every
// way to sign in: see credential.CheckPassword.
func (s *Service) AlterUserSCRAMCredentials(ctx context.Context, q *kmsg.AlterUserSCRAMCredentialsRequest) *kmsg.AlterUserSCRAMCredentialsResponse {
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
	return r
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

// alterSCRAM changes the password of a user. As in Kafka, it creates a missing user.
func (s *Service) alterSCRAM(ctx context.Context, c *scramChange) (errcode.Code, *string) {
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
	return s.refusalOfStatement(s.o.SQL(ctx, statement+sqlquote.Ident(c.user)+" PASSWORD "+password))
}
