package config

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/format/size"
)

// Key describes one setting.
type Key struct {
	Name string // section.key
	Env  string // KALAM_SECTION_KEY
	Doc  string // what it means, for users
	typ  reflect.Type
	def  any

	secret bool // nobody is shown the value
}

// Default returns the default value as text.
func (k Key) Default() string { return textOf(k.def) }

func textOf(v any) string {
	v = written(v)
	switch v := v.(type) {
	case []string:
		return strings.Join(v, ",")
	case time.Duration:
		return shortDuration(v)
	}
	return fmt.Sprint(v)
}

// written returns a limit as the value that users write, with a type that prints its unit, and with
// 0 for no limit. It returns any other value unchanged.
func written(v any) any {
	switch v := v.(type) {
	case limit.Duration:
		return time.Duration(limit.Setting(v))
	case limit.Bytes:
		return size.Bytes(limit.Setting(v))
	case limit.Count:
		return limit.Setting(v)
	}
	return v
}

// Values returns the value of every setting of c as text, by the setting's name.
func (c Config) Values() map[string]string {
	values := make(map[string]string)
	for _, k := range keysOf(c) {
		values[k.Name] = k.Default()
	}
	return values
}

// redacted stands in place of a secret.
const redacted = "xxxxx"

// Redacted returns c with "xxxxx" in place of each secret: of the settings with the tag secret, and
// of the password in the address of Redis. If that address is not a valid URL, "xxxxx" replaces all
// of it.
func (c Config) Redacted() Config {
	root := reflect.ValueOf(&c).Elem()
	for _, section := range root.Fields() {
		if section.Kind() == reflect.Struct {
			redact(section)
		}
	}
	c.Issuers = maps.Clone(c.Issuers)
	for name, issuer := range c.Issuers {
		redact(reflect.ValueOf(&issuer).Elem())
		c.Issuers[name] = issuer
	}
	c.Storage.Redis = redactURL(c.Storage.Redis)
	return c
}

// redact replaces the secrets of a section.
func redact(section reflect.Value) {
	for i := range section.NumField() {
		if section.Type().Field(i).Tag.Get("secret") != "" && section.Field(i).String() != "" {
			section.Field(i).SetString(redacted)
		}
	}
}

func redactURL(s string) string {
	u, err := url.Parse(s)
	if err != nil {
		return redacted
	}
	return u.Redacted()
}

// Keys returns all settings in the order of Config, but not those of issuers.
func Keys() []Key { return keysOf(Default()) }

// Keys returns all settings that c has: those that every configuration has, and those of its
// issuers.
func (c Config) Keys() []Key {
	keys := Keys()
	for _, name := range slices.Sorted(maps.Keys(c.Issuers)) {
		keys = append(keys, issuerKeys(name, DefaultIssuer())...)
	}
	return keys
}

// keysOf returns all settings that c has, with the values of c as their defaults.
func keysOf(c Config) []Key {
	var keys []Key
	root := reflect.ValueOf(c)
	for i := range root.NumField() {
		if root.Field(i).Kind() == reflect.Struct {
			keys = append(keys, sectionKeys(root.Type().Field(i).Tag.Get("koanf"), root.Field(i))...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Issuers)) {
		keys = append(keys, issuerKeys(name, c.Issuers[name])...)
	}
	return keys
}

// sectionKeys returns the settings of a section, with the values of its fields as their defaults.
func sectionKeys(section string, fields reflect.Value) []Key {
	keys := make([]Key, fields.NumField())
	for i := range keys {
		f := fields.Type().Field(i)
		name := section + "." + f.Tag.Get("koanf")
		keys[i] = Key{
			Name: name, Env: envName(name), Doc: f.Tag.Get("doc"), typ: f.Type, def: fields.Field(i).Interface(), secret: f.Tag.Get("secret") != "",
		}
	}
	return keys
}

func envName(key string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(key, ".", "_"))
}

// parse converts a value from a TOML file or an environment variable to the key's Go type. Errors
// do not show a secret.
func (k Key) parse(v any) (any, error) {
	if _, ok := v.(string); k.secret && !ok {
		return nil, errors.New("want text in quotes")
	}
	switch k.typ {
	case reflect.TypeFor[time.Duration]():
		return parseDuration(v)
	case reflect.TypeFor[size.Bytes]():
		return parseSizeOf(v)
	case reflect.TypeFor[[]string]():
		return parseList(v)
	case reflect.TypeFor[limit.Duration]():
		return limitOf[limit.Duration](parseDuration(v))
	case reflect.TypeFor[limit.Bytes]():
		return limitOf[limit.Bytes](parseSizeOf(v))
	case reflect.TypeFor[limit.Count]():
		return limitOf[limit.Count](parseInt(v))
	}
	switch k.typ.Kind() {
	case reflect.String:
		if s, ok := v.(string); ok {
			return s, nil
		}
		return nil, fmt.Errorf("want text, have %v", v)
	case reflect.Bool:
		return parseBool(v)
	case reflect.Int, reflect.Int64:
		return parseInt(v)
	default:
		return nil, fmt.Errorf("no parser for %s", k.typ)
	}
}

// limitOf converts the result of a parser, which is a whole number and an error, to a limit.
func limitOf[L ~int64](n any, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return limit.OfSetting[L](reflect.ValueOf(n).Int()), nil
}

func parseBool(v any) (any, error) {
	switch v := v.(type) {
	case bool:
		return v, nil
	case string:
		if b, err := strconv.ParseBool(v); err == nil {
			return b, nil
		}
	}
	return nil, fmt.Errorf("want true or false, have %v", v)
}

func parseInt(v any) (any, error) {
	switch v := v.(type) {
	case int64:
		return v, nil
	case string:
		if n, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64); err == nil {
			return n, nil
		}
	}
	return nil, fmt.Errorf("want a whole number, have %v", v)
}

func parseDuration(v any) (any, error) {
	s, ok := v.(string)
	if !ok {
		if n, isInt := v.(int64); !isInt || n != 0 {
			return nil, fmt.Errorf("want a duration with a unit such as \"30s\" or \"1h\", have %v", v)
		}
		s = "0"
	}
	d, err := time.ParseDuration(strings.TrimSpace(s))
	if err != nil {
		return nil, fmt.Errorf("%q is not a duration: want a number with a unit such as 30s, 5m or 1h", s)
	}
	return d, nil
}

func parseSizeOf(v any) (any, error) {
	switch v := v.(type) {
	case int64:
		if v < 0 || v == math.MaxInt64 {
			return nil, fmt.Errorf("%d is not a size", v)
		}
		return size.Bytes(v), nil
	case string:
		return size.Parse(v)
	}
	return nil, fmt.Errorf("want a size such as \"64MiB\", have %v", v)
}

func parseList(v any) (any, error) {
	switch v := v.(type) {
	case string:
		if strings.TrimSpace(v) == "" {
			return []string{}, nil
		}
		parts := strings.Split(v, ",")
		for i := range parts {
			parts[i] = strings.TrimSpace(parts[i])
		}
		return parts, nil
	case []any:
		list := make([]string, len(v))
		for i, e := range v {
			s, ok := e.(string)
			if !ok {
				return nil, fmt.Errorf("want a list of texts, have %v in it", e)
			}
			list[i] = s
		}
		return list, nil
	}
	return nil, fmt.Errorf("want a list of texts, have %v", v)
}
