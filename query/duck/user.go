package duck

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// These variables of a connection tell the views of user tables whose rows to show, and give the
// functions about the caller their values.
const (
	userVariable   = "kalam_user"
	idVariable     = "kalam_user_id"
	ownerVariable  = "kalam_row_owner"
	allVariable    = "kalam_all_users"
	roleVariable   = "kalam_role"
	claimsVariable = "kalam_claims"

	sessionUserVariable = "kalam_session_user"
	settingsVariable    = "kalam_settings"
)

// user is what the variables tell of a caller.
type user struct {
	name, role, claims string
	id, owner          string
	sessionUser        string
	allRows            bool
	session            identity.Session
}

// SetCaller says for whom the queries that follow run. The views of user tables then show the
// caller's rows alone, or those of every user if it may see all. Before the first call they show no
// rows.
func (c *Conn) SetCaller(by *identity.Caller) error {
	u := user{
		name: by.Name, role: by.Role(), claims: by.Login.Claims, id: by.ID(), owner: by.RowOwner(),
		allRows: by.SeesAllUsers(), sessionUser: by.SessionUser(), session: by.Login.Session(),
	}
	if c.user != nil && *c.user == u {
		return nil
	}
	var sql strings.Builder
	old, unknown := cmp.Or(c.user, &u), c.user == nil
	set := func(changed bool, name, value string) {
		if changed || unknown {
			fmt.Fprintf(&sql, "SET VARIABLE %s = %s;", name, value)
		}
	}
	set(old.allRows != u.allRows, allVariable, strconv.FormatBool(u.allRows))
	set(old.name != u.name, userVariable, literal(u.name))
	set(old.id != u.id, idVariable, literal(u.id))
	set(old.owner != u.owner, ownerVariable, literal(u.owner))
	set(old.role != u.role, roleVariable, literal(u.role))
	set(old.claims != u.claims, claimsVariable, textMap(by.Login.AllClaims()))
	set(old.sessionUser != u.sessionUser, sessionUserVariable, literal(u.sessionUser))
	set(old.session != u.session, settingsVariable, textMap(by.Login.Settings.Values()))
	c.user = nil
	if err := c.Exec(context.Background(), sql.String()); err != nil {
		return err
	}
	c.user = &u
	return nil
}

// textMap returns a map as SQL.
func textMap(all map[string]string) string {
	var names, values []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		names, values = append(names, literal(name)), append(values, literal(all[name]))
	}
	return "MAP([" + strings.Join(names, ", ") + "]::TEXT[], [" + strings.Join(values, ", ") + "]::TEXT[])"
}

// literal returns SQL for a text that may contain NUL, which would end the statement.
func literal(s string) string {
	if !strings.Contains(s, "\x00") {
		return sqlquote.String(s)
	}
	return fmt.Sprintf("decode(unhex('%x'))", s)
}

// jwtMacro defines jwt(path) with the meaning of identity.Login.Claim.
func jwtMacro() string {
	dotted := "regexp_replace(path, " + sqlquote.String(identity.PathStep) + `, '.\1\2\3', 'g')[3:]`
	return "CREATE MACRO jwt(path) AS map_extract(getvariable('" + claimsVariable + "'), " +
		"CASE WHEN left(path, 2) IN ('$.', '$[') THEN " + dotted + " ELSE path END)[1]"
}

// settingMacro defines builtin.SettingFunction.
func settingMacro() string {
	value := "map_extract(getvariable('" + settingsVariable + "'), lower(name))[1]"
	unless := func(missingOK string) string {
		return "CASE WHEN " + missingOK + " OR " + value + " IS NOT NULL THEN " + value +
			` ELSE error('unrecognized configuration parameter "' || name || '"') END`
	}
	return "CREATE MACRO " + builtin.SettingFunction + "(name) AS " + unless("false") + ", (name, missing_ok) AS " + unless("missing_ok")
}
