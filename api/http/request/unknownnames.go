package request

import (
	"encoding/json"
	"net/url"
	"reflect"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/suggest"
)

// LastEventParameter gives the resume position of a stream, for libraries that cannot set headers.
const LastEventParameter = "lastEventId"

// WithKnownParameters rejects requests with a query parameter that is not in names, because a
// misspelled parameter would be silently ignored. Parameters that begin with an underscore are
// allowed, because libraries add them automatically, for example to bypass caches.
func WithKnownParameters(names []string, next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if c.Request().URL.RawQuery != "" {
			if err := checkParameters(c.Request().URL.RawQuery, names); err != nil {
				return err
			}
		}
		return next(c)
	}
}

func checkParameters(query string, names []string) error {
	given, err := url.ParseQuery(query)
	if err != nil {
		return problem.New(problem.BadRequest, "the query parameters do not unescape").WithHint("separate them by &, write %% as %%25 and ; as %%3B").Because(err)
	}
	for name := range given {
		if name != LastEventParameter && !strings.HasPrefix(name, "_") && !isParameter(names, name) {
			return unknownName("query parameter", name, names)
		}
	}
	return nil
}

// isParameter reports whether name is in names. An entry that ends with a period is a prefix for
// names that the client chooses.
func isParameter(names []string, name string) bool {
	for _, n := range names {
		if open := strings.HasSuffix(n, "."); n == name && !open || open && len(name) > len(n) && strings.HasPrefix(name, n) {
			return true
		}
	}
	return false
}

// unknownName returns the error for an unknown name, with a suggested correction.
func unknownName(what, name string, names []string) *problem.Error {
	p := problem.New(problem.BadRequest, "unknown %s %q", what, jsontext.Shortened([]byte(name)))
	switch near := suggest.Closest(name, names); {
	case near != "":
		return p.WithHint("did you mean %s?", near)
	case len(names) == 0:
		return p.WithHint("there are none here")
	}
	return p.WithHint("there are %s", strings.Join(names, ", "))
}

// unknownMember converts the error of a json.Decoder about a member that v does not have. It
// returns nil for any other error.
func unknownMember(err error, v any) *problem.Error {
	name, unknown := strings.CutPrefix(err.Error(), "json: unknown field ")
	if !unknown {
		return nil
	}
	var plain string
	if json.Unmarshal([]byte(name), &plain) != nil {
		plain = strings.Trim(name, `"`)
	}
	return unknownName("member", plain, MembersOf(reflect.TypeOf(v)))
}

// MembersOf lists the names of a wire type's members.
func MembersOf(t reflect.Type) []string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	var names []string
	for f := range t.Fields() {
		if f.Anonymous {
			names = append(names, MembersOf(f.Type)...)
			continue
		}
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			names = append(names, name)
		}
	}
	return names
}
