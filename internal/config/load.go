package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/knadh/koanf/providers/confmap"
	"github.com/knadh/koanf/v2"
	"github.com/pelletier/go-toml/v2"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/sql/suggest"
)

const envPrefix = "KALAM_"

// These environment variables begin with envPrefix but are not settings of a server.
const (
	EnvConfig   = "KALAM_CONFIG"   // path of the configuration file, if --config is not given
	EnvURL      = "KALAM_URL"      // URL of the server that the client commands use
	EnvCA       = "KALAM_CA"       // PEM file of the authorities that the client commands trust
	EnvPassword = "KALAM_PASSWORD" // password with which they sign in
	EnvToken    = "KALAM_TOKEN"    // token with which they do, if there is no user
	// EnvTokenFile names a file with the token, which is read for each request: others may renew it.
	EnvTokenFile = "KALAM_TOKEN_FILE"
	EnvBinary    = "KALAM_BINARY" // the binary that tests and benchmarks start
	EnvSeed      = "KALAM_SEED"   // seed of random tests
	EnvCount     = "KALAM_COUNT"  // number of cases that random tests try

	EnvClockOffset = "KALAM_CLOCK_OFFSET" // error of a server's clock in fault tests, such as -1h
)

var notSettings = []string{EnvConfig, EnvURL, EnvCA, EnvPassword, EnvToken, EnvTokenFile, EnvBinary, EnvSeed, EnvCount, EnvClockOffset}

// serviceLink matches the variables that Kubernetes and Docker set in every container if there is a
// service called kalam or kalam-x.
var serviceLink = regexp.MustCompile(
	`^KALAM_([A-Z0-9_]+_)?(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT|PORT_[0-9]+_(TCP|UDP|SCTP)(_[A-Z]+)?)$`)

// Sources has the places from which Load reads settings that override the defaults.
type Sources struct {
	File  string         // path of a TOML file, empty for none
	Env   []string       // "NAME=value", as os.Environ returns them
	Flags map[string]any // flags that the user gave, by Key.Name: text or the key's Go type

	Defaults map[string]any // replace the built-in defaults, by Key.Name
	Memory   size.Bytes     // the default of limits.memory: AvailableMemory, or 0 for no limit
}

// Load reads the configuration from s and validates it. The error joins all faults that were found.
func Load(s Sources) (Config, error) {
	keys := keyIndex()
	k := koanf.New(".")
	var faults []error
	layer := func(values map[string]any, errs []error) {
		faults = append(faults, errs...)
		if err := k.Load(confmap.Provider(values, "."), nil); err != nil {
			faults = append(faults, fmt.Errorf("merge configuration: %w", err))
		}
	}
	layer(fromFile(s.File, keys))
	layer(fromEnv(s.Env, keys))
	layer(fromFlags(s.Flags, keys))
	set := k
	k = koanf.New(".")
	layer(defaults())
	layer(fromFlags(s.Defaults, keys))
	layer(set.All(), nil)
	var c Config
	if err := k.Unmarshal("", &c); err != nil {
		return Config{}, fmt.Errorf("read configuration: %w", err)
	}
	var err error
	if c.Issuers, err = issuersOf(k); err != nil {
		return Config{}, err
	}
	c.Limits.Memory = cmp.Or(c.Limits.Memory, s.Memory)
	c.fitMemory(set.Exists)
	if err := c.Validate(); err != nil {
		faults = append(faults, err)
	}
	return c, errors.Join(faults...)
}

func keyIndex() map[string]Key {
	index := make(map[string]Key)
	for _, k := range Keys() {
		index[k.Name] = k
	}
	return index
}

func defaults() (map[string]any, []error) {
	values := make(map[string]any)
	for _, k := range Keys() {
		values[k.Name] = k.def
	}
	return values, nil
}

func fromFile(path string, keys map[string]Key) (map[string]any, []error) {
	if path == "" {
		return nil, nil
	}
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, []error{fmt.Errorf("read configuration file: %w", err)}
	}
	var tree map[string]any
	if err := toml.Unmarshal(raw, &tree); err != nil {
		if at, ok := errors.AsType[*toml.DecodeError](err); ok {
			line, column := at.Position()
			return nil, []error{fmt.Errorf("%s:%d:%d: %w", path, line, column, err)}
		}
		return nil, []error{fmt.Errorf("%s: %w", path, err)}
	}
	return fromTree(path, tree, keys)
}

func fromTree(path string, tree map[string]any, keys map[string]Key) (map[string]any, []error) {
	values := make(map[string]any)
	var faults []error
	for _, section := range sortedKeys(tree) {
		fields, ok := tree[section].(map[string]any)
		if !ok {
			faults = append(faults, fmt.Errorf("%s: %q stands outside of a section%s", path, section, didYouMeanSection(section, keys)))
			continue
		}
		if len(fields) == 0 && !hasSection(section, keys) && section != "auth" {
			faults = append(faults, fmt.Errorf("%s: unknown section [%s]%s", path, section, meant(section, sections(keys))))
		}
		for _, field := range sortedKeys(fields) {
			name := section + "." + field
			issuer, ok := fields[field].(map[string]any)
			if !ok || section+"." != issuerSection {
				faults = assign(values, keys, name, path, fields[field], faults)
				continue
			}
			for _, key := range sortedKeys(issuer) {
				faults = assign(values, keys, name+"."+key, path, issuer[key], faults)
			}
		}
	}
	return values, faults
}

// assign parses a setting and adds it to values. If that fails it adds the error to faults.
func assign(values map[string]any, keys map[string]Key, name, source string, v any, faults []error) []error {
	key, ok := keys[name]
	if !ok {
		key, ok = issuerKey(name)
	}
	if !ok {
		return append(faults, unknownKey(source, name, keys))
	}
	parsed, err := key.parse(v)
	if err != nil {
		return append(faults, fmt.Errorf("%s: %s: %w", source, name, err))
	}
	values[name] = parsed
	return faults
}

func unknownKey(source, name string, keys map[string]Key) error {
	candidates := sortedKeys(keys)
	if rest, ok := strings.CutPrefix(name, issuerSection); ok {
		issuer, _, dotted := strings.Cut(rest, ".")
		if dotted && !issuerName.MatchString(issuer) {
			return fmt.Errorf("%s: %s: want [auth.NAME] with a name of a-z, 0-9 and _", source, name)
		}
		for _, k := range issuerKeys(issuer, DefaultIssuer()) {
			candidates = append(candidates, k.Name)
		}
	}
	return fmt.Errorf("%s: unknown key %s%s", source, name, meant(name, candidates))
}

func fromEnv(environ []string, keys map[string]Key) (map[string]any, []error) {
	byEnv, names := make(map[string]Key), make([]string, 0, len(keys))
	for _, k := range keys {
		byEnv[k.Env] = k
		names = append(names, k.Env)
	}
	slices.Sort(names)
	values := make(map[string]any)
	var faults []error
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		if !strings.HasPrefix(name, envPrefix) || slices.Contains(notSettings, name) {
			continue
		}
		key, ok := byEnv[name]
		if !ok {
			key, ok = issuerVariable(name)
		}
		switch {
		case ok:
			v, err := key.parse(value)
			if err != nil {
				faults = append(faults, fmt.Errorf("environment: %s: %w", name, err))
				continue
			}
			values[key.Name] = v
		case !serviceLink.MatchString(name):
			faults = append(faults, fmt.Errorf("environment: unknown variable %s%s", name, meant(name, names)))
		}
	}
	return values, faults
}

func fromFlags(flags map[string]any, keys map[string]Key) (map[string]any, []error) {
	values := make(map[string]any)
	var faults []error
	for _, name := range sortedKeys(flags) {
		faults = assign(values, keys, name, "command line", flags[name], faults)
	}
	return values, faults
}

func sections(keys map[string]Key) []string {
	var names []string
	for _, k := range sortedKeys(keys) {
		section, _, _ := strings.Cut(k, ".")
		if !slices.Contains(names, section) {
			names = append(names, section)
		}
	}
	return names
}

func hasSection(section string, keys map[string]Key) bool {
	return slices.Contains(sections(keys), section)
}

// didYouMeanSection returns a hint for a key that stands outside of a section: the section it
// belongs to.
func didYouMeanSection(field string, keys map[string]Key) string {
	for _, name := range sortedKeys(keys) {
		if section, key, _ := strings.Cut(name, "."); key == field {
			return fmt.Sprintf("; did you mean %s = ... under [%s]?", key, section)
		}
	}
	return meant(field, sections(keys))
}

func meant(name string, candidates []string) string {
	if c := suggest.Closest(name, candidates); c != "" {
		return fmt.Sprintf("; did you mean %s?", c)
	}
	return ""
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
