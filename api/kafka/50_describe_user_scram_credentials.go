package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/materializer/rights"
)

func (s *Server) describeUserSCRAMCredentialsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DescribeUserScramCredentials", min: 0, max: 0,
		layout: "(str)",
	}, kmsg.NewPtrDescribeUserSCRAMCredentialsRequest, s.serveDescribeUserSCRAMCredentials)
}

// scramMechanisms are the mechanisms as the protocol numbers them.
var scramMechanisms = map[int8]credential.Mechanism{1: credential.SCRAMSHA256, 2: credential.SCRAMSHA512}

// verifiersOf returns the verifiers of a user's password, one for each mechanism, and whether they were
// given as such: SQL sets the password itself.
func (s *Server) verifiersOf(user string) (all []credential.Verifier, given bool, err error) {
	stored, err := s.o.Auth.Stored(user)
	for _, m := range credential.Mechanisms {
		if of := stored.For(m); len(of) > 0 {
			all = append(all, of[len(of)-1]) // for clients that take the password as it is typed
		}
	}
	return all, credential.ParseVerifiers(stored.Hash) != nil, err
}

// serveDescribeUserSCRAMCredentials lists who can sign in by which mechanism of SCRAM.
func (s *Server) serveDescribeUserSCRAMCredentials(
	_ context.Context, _ *peer, q *kmsg.DescribeUserSCRAMCredentialsRequest,
) (kmsg.Response, error) {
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
