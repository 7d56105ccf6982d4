package server

import (
	"context"
	"fmt"

	"kalamlog.dev/kalam/api/auth/jwt"
	"kalamlog.dev/kalam/materializer/rights"
)

// openIssuers begins to read the keys of the issuers whose tokens are accepted. The server does not
// wait for them.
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

// recheckCallers ends the streams whose credentials are no longer valid.
func (s *Server) recheckCallers() {
	if w := s.callers.Load(); w != nil {
		w.Recheck()
	}
}

// isGroup reports whether the token of an issuer may give its bearer a role: one that was created
// and is not a user, not even one who is locked out. A role that bypasses row policies must be listed
// in the issuer's settings. The predefined roles that may do something are left out, since an issuer
// can have roles of the same names that mean less.
func (s *Server) isGroup(name string, listed bool) bool {
	all := s.core.materializer.Catalog().Rights()
	role := all.Role(name)
	if role == nil || role.CanLogin || role.AllRows && !listed {
		return name == rights.Authenticated
	}
	password, err := s.auth.Stored(name)
	return listed || err == nil && password.Hash == "" && !all.IsLockedOutWithTokens(name)
}
