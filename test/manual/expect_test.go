package manual

import (
	"regexp"
	"strings"
)

// varying matches the parts of the output that differ between runs.
var varying = []string{
	`\.\.\.`, // must be first: each other entry is also its own replacement pattern
	`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|\+00)?`, // a time
	`[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}`,            // a UUID
	`\b[0-9A-HJKMNP-TV-Z]{26}\b`,                             // a ULID
	`\b[1-9]\d{15,17}\b`,                                     // microseconds, a snowflake id
	`\b\d+:\d+(?:\.\d+){0,2}\b`,                              // a position
	`\b\d+(?:\.\d+)?(?:µs|ms)`,                               // a duration
	`─+`,                                                     // a table border
	`\s+`,
}

var anyVarying = regexp.MustCompile(strings.Join(varying, "|"))

// pattern returns a regular expression for the output shown on a page.
func pattern(shown string) string {
	shown = strings.TrimSpace(shown)
	var p strings.Builder
	rest := 0
	for _, at := range anyVarying.FindAllStringIndex(shown, -1) {
		p.WriteString(regexp.QuoteMeta(shown[rest:at[0]]))
		p.WriteString(patternOf(shown[at[0]:at[1]]))
		rest = at[1]
	}
	p.WriteString(regexp.QuoteMeta(shown[rest:]))
	return p.String()
}

func patternOf(part string) string {
	switch {
	case part == "...":
		return `(?s:.*?)`
	case strings.TrimSpace(part) == "":
		return `\s*`
	}
	for _, p := range varying[1:] {
		if regexp.MustCompile(`^(?:` + p + `)$`).MatchString(part) {
			return p
		}
	}
	return regexp.QuoteMeta(part)
}

// prints reports whether got matches the output shown on a page.
func prints(shown, got string) bool {
	return regexp.MustCompile(`^\s*` + pattern(shown) + `\s*$`).MatchString(got)
}
