package auth

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/read/userrows"
)

const (
	maxAddressBytes = 254 // RFC 5321

	addressAtom = `[\pL\pM\pN!#$%&'*+/=?^_{|}~\x60-]+`
	domainLabel = `[\pL\pN][\pL\pM\pN-]*`
)

var (
	// plainName matches the names that can be their own user ID. It excludes Unicode look-alikes, and
	// the separators in the names of users without accounts.
	plainName = regexp.MustCompile(`^\w[\w.+@-]*$`)
	// emailAddress matches the unquoted addresses of RFC 5322, with letters of any script.
	emailAddress = regexp.MustCompile(`^` + addressAtom + `(\.` + addressAtom + `)*@` + domainLabel + `(\.` + domainLabel + `)*$`)
	// generatedID matches a rights.IDPrefix that is followed by a number.
	generatedID = regexp.MustCompile(`#[0-9a-f]{16}-\d+$`)
)

// reservedNames have a special meaning in SQL or SASL, or suggest authority.
var reservedNames = []string{
	rights.Anonymous, "none", "token", "current_user", "current_role", "session_user", "admin", "administrator", "system", "kalam",
}

func isPlain(name string) bool {
	return len(name) <= catalog.MaxNameBytes && plainName.MatchString(name)
}

func isAddress(name string) bool {
	return len(name) <= maxAddressBytes && emailAddress.MatchString(name)
}

// accountName returns the role that a name refers to: the one with the exact name, the one that has
// signed up with it, or the only one that differs in case.
func (s *Service) accountName(name string) string {
	r := s.rights()
	if r.Role(name) != nil || !s.sessions.Enabled {
		return name
	}
	name = strings.TrimSpace(name)
	if r.Role(name) != nil || !isPlain(name) && !isAddress(name) {
		return name
	}
	folded, found := rights.FoldName(name), ""
	if role := cmp.Or(r.Role(folded), r.RoleOfAddress(folded)); role != nil {
		return role.Name
	}
	for _, role := range r.Roles() {
		if strings.EqualFold(role.Name, name) {
			if found != "" {
				return folded
			}
			found = role.Name
		}
	}
	return cmp.Or(found, folded)
}

// newUserID returns an ID that nobody has had for the user who signs up with a folded name.
// Concurrent sign-ups get the same ID, so only one of them can create its role.
func (s *Service) newUserID(ctx context.Context, name string) (string, error) {
	id, used, err := name, true, error(nil)
	if isPlain(name) {
		used, err = s.wasUsed(ctx, name)
	}
	for n := 1; err == nil && used && isAddress(name); n++ {
		id = rights.IDPrefix(name) + strconv.Itoa(n)
		used, err = s.wasUsed(ctx, id)
	}
	switch {
	case err != nil:
		return "", err
	case used || s.isTaken(name): // last, because the rows that wasUsed finds may be those of a new user
		return "", errUnavailable(name)
	case id != name:
		return id, s.writer.Require(ctx, feature.Safeguards, "sign-up with this address")
	}
	return id, nil
}

func errUnavailable(name string) error {
	return problem.New(problem.DuplicateRole, "the user name %q is not available", name)
}

// isTaken reports whether a folded name is reserved or refers to an existing role.
func (s *Service) isTaken(name string) bool {
	r := s.rights()
	return rights.IsPredefined(name) || r.IsStandard(name) || slices.Contains(reservedNames, name) || s.hasReservedPrefix(name) ||
		r.RoleOfAddress(name) != nil ||
		slices.ContainsFunc(r.Roles(), func(role *rights.Role) bool { return strings.EqualFold(role.Name, name) })
}

// wasUsed reports whether an ID is that of a dropped role, or has rows in a user table.
func (s *Service) wasUsed(ctx context.Context, id string) (bool, error) {
	if dropped, _, err := s.materializer.Credential(ddl.DroppedRoleKey(id)); err != nil || dropped != "" {
		return true, err
	}
	t, err := userrows.Find(ctx, s.log.Placement(), s.materializer, s.materializer.Catalog().StoredTables(), id)
	return t != nil || err != nil, err
}

func (s *Service) hasReservedPrefix(name string) bool {
	return slices.ContainsFunc(s.sessions.ReservedPrefixes, func(prefix string) bool {
		return strings.HasPrefix(name, strings.ToLower(prefix))
	})
}

// CheckForeignName returns an error if anyone could sign up with the name of a user who has no
// account, and so take over that user's rows.
func (s *Service) CheckForeignName(name string) error {
	if s.sessions.SignupRole == "" || !plainName.MatchString(name) && !generatedID.MatchString(name) || s.hasReservedPrefix(strings.ToLower(name)) {
		return nil
	}
	return problem.New(problem.BadRequest, "there is no user %q, and anyone could sign up with that name", name).
		WithHint("while sign-up is enabled, use a name with a colon for a user without an account, such as %q", "app:"+name)
}
