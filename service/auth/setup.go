package auth

import (
	"context"
	"crypto/subtle"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// SetupToken returns the token that sets root's password once, "" if nobody needs one: root has a
// password, or the server is open. It is good until the server ends.
func (s *Service) SetupToken() string {
	if s.open {
		return ""
	}
	if has, err := s.secrets.has(passwordKind, rights.Root); has || err != nil {
		return ""
	}
	return s.setup
}

// SetUp gives root its first password. token is that of SetupToken.
func (s *Service) SetUp(ctx context.Context, token, password string) error {
	switch {
	case s.open || subtle.ConstantTimeCompare([]byte(token), []byte(s.setup)) != 1:
		return problem.New(problem.Unauthorized, "the setup token is wrong").WithHint("the server prints it when it starts, a new one each time")
	case password == "":
		return problem.New(problem.BadRequest, "the password is empty")
	}
	err := s.setRootPassword(ctx, mutation.Insert, password)
	if problem.Is(err, problem.DuplicateKey) {
		return problem.New(problem.Forbidden, "root has a password already").WithHint("root changes it with ALTER USER root PASSWORD '...'")
	}
	return err
}

// SetRootPassword makes root's password the one of the server's settings, unless it is.
func (s *Service) SetRootPassword(ctx context.Context, password string) error {
	hash, err := s.secrets.get(passwordKind, rights.Root)
	if err != nil {
		return err
	}
	if credential.CheckPassword(hash, password) {
		s.keepVerifiers(ctx, rights.Root, hash, password)
		return nil
	}
	return s.setRootPassword(ctx, mutation.Upsert, password)
}

func (s *Service) setRootPassword(ctx context.Context, op mutation.Op, password string) error {
	all, err := ddl.Edit(s.materializer.Catalog()).Logins().SetPassword(rights.Root, credential.Store(password)).Result()
	if err != nil {
		return err
	}
	all[0].Op = op
	return s.propose(ctx, all)
}

// write makes a row of system.credentials, and waits until it is readable here.
func (s *Service) write(ctx context.Context, op mutation.Op, kind, name, secret string) error {
	t := s.materializer.Catalog().TableByID(catalog.SystemCredentials)
	m, err := t.RowMutation(op, []datum.Value{datum.TextOf(kind), datum.TextOf(name), datum.TextOf(secret)})
	if err != nil {
		return fmt.Errorf("write credentials: %w", err)
	}
	return s.propose(ctx, []mutation.Mutation{m})
}

// propose writes rows of system.credentials, and waits until they are readable here.
func (s *Service) propose(ctx context.Context, all []mutation.Mutation) error {
	receipt, err := s.writer.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: all})
	if err != nil {
		return fmt.Errorf("write credentials: %w", err)
	}
	return s.log.Wait(ctx, receipt.Position)
}
