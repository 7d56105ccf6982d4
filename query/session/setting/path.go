package setting

import (
	"cmp"
	"regexp"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

const maxPathBytes = 8 << 10

var pathItem = regexp.MustCompile(`^\s*(?:"((?:[^"]|"")*)"|([^\s,"][^\s,]*))\s*(,|$)`)

// PathText returns search_path in PostgreSQL's dialect. namespace is the default of the request.
func (v *Values) PathText(namespace string) string {
	if namespace == "" || namespace == catalog.DefaultNamespace {
		return v.texts.get("search_path", `"$user", public`)
	}
	return v.texts.get("search_path", sqlquote.IfNeeded(namespace))
}

// Path returns the names in PathText.
func (v *Values) Path(namespace string) []string {
	names, _ := splitPath(v.PathText(namespace)) // setPath has checked it
	return names
}

func showPath(s *State, c *Context) string { return s.PathText(c.Schema) }

func setPath(s *State, values []string) error {
	if len(values) == 0 {
		return s.store("search_path")
	}
	text := strings.Join(values, ", ")
	_, err := splitPath(text)
	return cmp.Or(err, s.store("search_path", text))
}

func splitPath(text string) (names []string, _ error) {
	for rest, more := text, strings.TrimSpace(text) != ""; more; {
		m := pathItem.FindStringSubmatch(rest)
		if m == nil || len(text) > maxPathBytes {
			return nil, errValue("search_path", text)
		}
		if name := sqlquote.Unescape(m[1]) + parse.LowerASCII(m[2]); name != "" {
			names = append(names, name)
		}
		rest, more = rest[len(m[0]):], m[3] != ""
	}
	return names, nil
}
