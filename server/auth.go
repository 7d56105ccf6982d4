package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/service/auth"
	"kalamlog.dev/kalam/service/auth/jwt"
)

// openAuth starts the authentication service and sets root's password to the configured one.
func (s *Server) openAuth(ctx context.Context) (err error) {
	password, err := rootPassword(s.config.Auth)
	if err != nil {
		return err
	}
	o := auth.Options{
		Log:          s.core.log,
		Materializer: s.core.materializer,
		Writer:       s.core.writer,
		Clock:        s.clock,
		Audit:        s.audit,
		Admission:    s.admission,
		Open:         password == "" && (len(s.config.Exposed()) == 0 || s.config.Server.Insecure),
		Insecure:     s.config.Server.Insecure,
	}
	if o.Sessions, err = sessionOptions(s.config); err != nil {
		return err
	}
	if len(s.config.Issuers) > 0 {
		o.Verifier = s.issuers
	}
	s.auth, err = auth.New(o)
	if err != nil {
		return err
	}
	if s.auth.IsOpen() && len(s.config.Issuers)+len(s.config.Server.TrustedProxies) > 0 {
		s.logger.Warn("root has no password, so requests without credentials are root, also through a proxy that does not say it forwards them: " +
			"set auth.root_password or run ALTER USER root PASSWORD '...'")
	}
	if s.auth.IsOpen() && o.Sessions.Enabled {
		s.logger.Warn("root has no password, so requests without credentials run as root and users can sign in only on localhost: " +
			"set auth.root_password before you deploy the application")
	}
	if password == "" {
		return nil
	}
	if err = s.auth.SetRootPassword(ctx, password); problem.As(err) == nil {
		return err
	}
	s.logger.Warn("root does not have the password of the settings yet, trying again", "error", err)
	s.setLater(ctx, password)
	return nil
}

// sessionOptions converts the settings. It fails if sign-up could take the name of a provider's user.
func sessionOptions(c config.Config) (auth.SessionOptions, error) {
	s := c.Sessions
	o := auth.SessionOptions{
		Enabled: s.Enabled || s.SignupRole != "", SignupRole: s.SignupRole, IdleTimeout: s.IdleTimeout, TokenLifetime: s.TokenLifetime,
		SignupsPerHour: s.AddressSignups, SigninsPerMinute: s.AddressSignins,
	}
	for name, issuer := range c.Issuers {
		if issuer.UserPrefix == "" && s.SignupRole != "" {
			return o, fmt.Errorf("sessions.signup_role requires auth.%s.user_prefix, such as %q: "+
				"anyone could otherwise sign up with the name of one of the provider's users", name, name+":")
		}
		o.ReservedPrefixes = append(o.ReservedPrefixes, issuer.UserPrefix)
	}
	return o, nil
}

// rootPassword returns root's configured password, or "" if there is none.
func rootPassword(c config.Auth) (string, error) {
	if c.RootPasswordFile == "" {
		return c.RootPassword, nil
	}
	raw, err := os.ReadFile(c.RootPasswordFile)
	if err != nil {
		return "", fmt.Errorf("auth.root_password_file: %w", err)
	}
	password := strings.TrimRight(string(raw), "\r\n")
	if password == "" {
		return "", errors.New("auth.root_password_file: the file is empty")
	}
	return password, nil
}

// setLater retries setting root's password until the log accepts writes. A full disk, for example,
// delays this.
func (s *Server) setLater(ctx context.Context, password string) {
	const pause = time.Second
	ctx, cancel := context.WithCancel(ctx)
	var setting sync.WaitGroup
	setting.Go(func() {
		for clock.Sleep(ctx, pause) {
			if s.auth.SetRootPassword(ctx, password) == nil {
				return
			}
		}
	})
	s.stores.add(func() error {
		cancel()
		setting.Wait()
		return nil
	})
}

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
