package server

import (
	"context"
	"fmt"

	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/service/auth/jwt"
)

// openIssuers starts loading the keys of the trusted token issuers. Startup does not wait for the
// keys.
func (s *Server) openIssuers(context.Context) (err error) {
	s.issuers, err = jwt.New(s.config.Issuers, jwt.Options{
		Clock: s.clock, Logger: s.logger.With("part", "auth"), IsRole: s.isGroup, KeysWithdrawn: s.recheckCallers,
	})
	if err != nil {
		return fmt.Errorf("the configuration cannot be used:\n%w", err)
	}
	s.stores.add(s.issuers.Close)
	return nil
}

// recheckCallers closes the streams whose credentials are no longer valid.
func (s *Server) recheckCallers() {
	if w := s.callers.Load(); w != nil {
		w.Recheck()
	}
}

// isGroup reports whether an issuer's token may grant the named role to its bearer. The role must
// have been created and must not be a user, even a locked-out one. A role that bypasses row
// policies must be listed in the issuer's settings. Predefined roles that carry privileges are
// excluded, because an issuer may use the same names for less privileged roles.
func (s *Server) isGroup(name string, listed bool) bool {
	all := s.core.materializer.Catalog().Rights()
	role := all.Role(name)
	if role == nil || role.CanLogin || role.AllRows && !listed {
		return name == rights.Authenticated
	}
	password, err := s.auth.Stored(name)
	return listed || err == nil && password.Hash == "" && !all.IsLockedOutWithTokens(name)
}
