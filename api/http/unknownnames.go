package http

import (
	"encoding/json"
	"net/url"
	"reflect"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/suggest"
)

// lastEventParameter is how libraries that cannot set headers tell from where a stream goes on.
const lastEventParameter = "lastEventId"

// takes lets requests through whose query parameters are among names: one that is misspelled would
// be without effect, and nobody would notice. Parameters that libraries add by themselves, against
// caches for instance, begin with an underscore and pass.
func takes(names []string, next echo.HandlerFunc) echo.HandlerFunc {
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
		if name != lastEventParameter && !strings.HasPrefix(name, "_") && !isParameter(names, name) {
			return unknownName("query parameter", name, names)
		}
	}
	return nil
}

// isParameter reports whether name is one of names. One that ends with a point goes on with what the
// client chooses.
func isParameter(names []string, name string) bool {
	for _, n := range names {
		if open := strings.HasSuffix(n, "."); n == name && !open || open && len(name) > len(n) && strings.HasPrefix(name, n) {
			return true
		}
	}
	return false
}

// unknownName refuses a name that means nothing here, and says which was probably meant.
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

// unknownMember returns the refusal of a member that v, which a json.Decoder was to fill, has no
// place for; nil if err is about something else.
func unknownMember(err error, v any) *problem.Error {
	name, unknown := strings.CutPrefix(err.Error(), "json: unknown field ")
	if !unknown {
		return nil
	}
	var plain string
	if json.Unmarshal([]byte(name), &plain) != nil {
		plain = strings.Trim(name, `"`)
	}
	return unknownName("member", plain, membersOf(reflect.TypeOf(v)))
}

// membersOf lists the names of a wire type's members.
func membersOf(t reflect.Type) []string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	var names []string
	for f := range t.Fields() {
		if f.Anonymous {
			names = append(names, membersOf(f.Type)...)
			continue
		}
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			names = append(names, name)
		}
	}
	return names
}
