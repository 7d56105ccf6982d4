package parse

import (
	"iter"
	"regexp"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Secret is a text that nobody may see again, such as a password. It prints as stars.
type Secret struct {
	value datum.Value // NULL: there shall be none
	param int         // it is the value of the parameter $param, if that is not 0
}

// Reveal returns the secret, which may be one of the parameters of the request.
func (s Secret) Reveal(params []datum.Value) datum.Value {
	if s.param > 0 && s.param <= len(params) {
		return params[s.param-1]
	}
	return s.value
}

func (Secret) String() string { return "***" }

// GoString is for %#v.
func (Secret) GoString() string { return "***" }

// SecretOption is an option whose value may be secret. That is empty for RESET.
type SecretOption struct {
	Name  string
	Value Secret
}

// secretOptions reads (name = value, ...), or (name, ...) if value is nil.
func (n *native) secretOptions(value func() Secret) (all []SecretOption) {
	n.list(func() {
		o := SecretOption{Name: n.identifier(), Value: secretOf("")}
		if value != nil {
			n.expectSymbol("=")
			o.Value = value()
		}
		all = append(all, o)
	})
	return all
}

// HasSecret reports whether the text of a statement has a password. Such a text is not kept.
func HasSecret(s Statement) bool {
	switch x := s.(type) {
	case CreateRole:
		return x.Options.Password != nil
	case AlterRole:
		return x.Options.Password != nil
	case CreateStorage, AlterStorage, Connector:
		return true
	case ExecuteAs:
		return true // one of its statements may have one
	case Explain:
		return HasSecret(x.Of)
	}
	return false
}

var definesConnector = regexp.MustCompile(`(?i)\b(create|alter)\s+(` + strings.Join(ConnectorNouns, "|") + `)\b`)

// WithoutPasswords returns a text without the passwords that it has, these as they are written in
// it, and the numbers of the parameters that are passwords.
func WithoutPasswords(sql string) (text string, passwords []string, params []int) {
	return replacePasswords(sql, Tokens(sql), "")
}

// replacePasswords is WithoutPasswords with other text in the place of each password. all are the
// tokens of sql.
func replacePasswords(sql string, all iter.Seq[Token], with string) (text string, passwords []string, params []int) {
	var b strings.Builder
	var last, beforeLast Token
	storage, connector := false, false // what the text defines
	kept := 0
	for t := range all {
		storage = storage || t.Is("storage") && (last.Is("create") || last.Is("alter"))
		connector = connector && !t.IsSymbol(";") || isConnectorNoun(t) && (last.Is("create") || last.Is("alter"))
		secret := connector || last.Is("password") || storage && last.IsSymbol("=") && isStorageKey(beforeLast)
		if t.Kind == TokenString && (last.Is("do") || last.Is("plpgsql")) { // a body can set a password in many ways
			secret = strings.Contains(strings.ToLower(t.Text), "password") || definesConnector.MatchString(t.Text)
		}
		if secret && t.Kind == TokenParam {
			n, _ := strconv.Atoi(t.Text[1:])
			params = append(params, n)
		} else if secret && t.Kind == TokenString || connector && last.IsSymbol("=") && (t.Kind == TokenWord || t.Kind == TokenQuoted || t.Kind == TokenNumber) {
			b.WriteString(sql[kept:t.Start] + with)
			passwords = append(passwords, t.Text)
			kept = t.End
		}
		beforeLast, last = last, t
	}
	b.WriteString(sql[kept:])
	return b.String(), passwords, params
}
