package config

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/format/size"
)

// Template returns a configuration file that has every key with its description and its default.
// All keys are commented out.
func Template() string {
	var b strings.Builder
	section := ""
	for _, k := range append(Keys(), issuerKeys(exampleIssuer, DefaultIssuer())...) {
		dot := strings.LastIndexByte(k.Name, '.')
		s, name := k.Name[:dot], k.Name[dot+1:]
		if s != section {
			if section != "" {
				b.WriteByte('\n')
			}
			if s == issuerSection+exampleIssuer {
				b.WriteString("# An issuer of tokens, such as an identity provider. You choose the name after the dot.\n")
			}
			section = s
			fmt.Fprintf(&b, "[%s]\n", section)
		}
		for _, line := range wrap(k.Doc, lineWidth-len("# ")) {
			fmt.Fprintf(&b, "# %s\n", line)
		}
		fmt.Fprintf(&b, "# %s = %s\n", name, k.tomlDefault())
	}
	return b.String()
}

// lineWidth is the largest width of a comment in the template, in columns.
const lineWidth = 100

// wrap breaks text between words into lines of up to width bytes.
func wrap(text string, width int) []string {
	var lines []string
	line := ""
	for word := range strings.FieldsSeq(text) {
		switch {
		case line == "":
			line = word
		case len(line)+len(" ")+len(word) > width:
			lines = append(lines, line)
			line = word
		default:
			line += " " + word
		}
	}
	return append(lines, line)
}

func (k Key) tomlDefault() string {
	switch v := written(k.def).(type) {
	case []string:
		return "[]"
	case size.Bytes:
		if v == 0 {
			return "0"
		}
		return strconv.Quote(v.String())
	case time.Duration:
		return strconv.Quote(shortDuration(v))
	}
	if k.typ.Kind() == reflect.String {
		return strconv.Quote(k.Default())
	}
	return k.Default()
}

// shortDuration returns d as text without the zero units at the end of Duration.String, such as 5m
// for 5m0s.
func shortDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}
