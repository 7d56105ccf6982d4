package setting

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// roleDefinitions select the role as which statements run.
var roleDefinitions = []definition{
	{name: "session_authorization", assumes: true, set: setSessionUser, show: func(s *State, c *Context) string { return cmp.Or(s.SessionUser, c.User) }},
	{name: "role", assumes: true, set: setRole, show: func(s *State, _ *Context) string { return cmp.Or(s.Role, noRole) }},
}

const noRole = "none"

func setSessionUser(s *State, values []string) error {
	s.SessionUser, s.Role = strings.Clone(cmp.Or(values...)), ""
	if len(values) == 0 {
		s.Role = s.initial.Role
	}
	return checkRoleName(values)
}

func setRole(s *State, values []string) error {
	s.Role = strings.Clone(cmp.Or(values...))
	if s.Role == noRole {
		s.Role = ""
	}
	return checkRoleName(values)
}

// checkRoleName refuses an empty name, which must not select the default.
func checkRoleName(values []string) error {
	if slices.Contains(values, "") {
		return problem.New(problem.InvalidSetting, `role "" does not exist`)
	}
	return nil
}
