package pgsource

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/service/connector"
)

// sessionSettings fix the text of values, and keep the settings of a role from ending or filtering a copy.
var sessionSettings = map[string]string{
	"client_encoding": "UTF8", "DateStyle": "ISO", "IntervalStyle": "postgres", "TimeZone": "UTC", "extra_float_digits": "3", "bytea_output": "hex",
	"standard_conforming_strings": "on", "search_path": "", "row_security": "off", "jit": "off",
	"statement_timeout": "0", "lock_timeout": "0", "idle_in_transaction_session_timeout": "0",
}

// settings are the parsed options of a subscription.
type settings struct {
	config       *pgconn.Config
	unsupported  map[string]string // the options of the connection string that config lacks
	publications []string
	schema       string // that stands for public
	keepsEnums   bool
	textColumns  [][]string // the names have two or three parts
}

func parseSettings(c *connector.Connector) (s *settings, err error) {
	s = &settings{schema: cmp.Or(c.Option("schema"), catalog.DefaultNamespace), keepsEnums: c.Option("enums") == "true"}
	if s.config, err = pgconn.ParseConfig(c.Option("connection")); err != nil || splitsPassword(c.Option("connection"), s.config) { // the error quotes the text
		return nil, connector.InvalidOption("connection", "a connection string of PostgreSQL whose files are readable").
			WithHint("write 'postgresql://user:password@host/database', with %%-escapes in the password, or 'host=... user=... password=...'")
	}
	s.config.ConnectTimeout = cmp.Or(s.config.ConnectTimeout, connectTimeout)
	s.unsupported = takeUnsupported(s.config)
	maps.Copy(s.config.RuntimeParams, sessionSettings)
	s.config.RuntimeParams["application_name"] = cmp.Or(s.config.RuntimeParams["application_name"], "kalam "+c.Name)
	names, ok := parse.SplitNames(c.Option("publication"))
	for _, name := range names {
		s.publications, ok = append(s.publications, name[0]), ok && len(name) == 1
	}
	if !ok {
		return nil, connector.InvalidOption("publication", "a list of names")
	}
	if list := c.Option("text_columns"); list != "" {
		s.textColumns, ok = parse.SplitNames(list)
		if !ok || slices.ContainsFunc(s.textColumns, func(name []string) bool { return len(name) != 2 && len(name) != 3 }) {
			return nil, connector.InvalidOption("text_columns", "a list such as 'orders.total, shop.items.price'")
		}
	}
	return s, nil
}

// splitsPassword reports whether a part of the password in a URL has become its host or its database, which
// messages show.
func splitsPassword(text string, c *pgconn.Config) bool {
	inHost := func(other *pgconn.FallbackConfig) bool { return strings.Contains(other.Host, "@") }
	return strings.Contains(text, "://") && (strings.Contains(c.Host+c.Database, "@") || slices.ContainsFunc(c.Fallbacks, inHost))
}

func (s *settings) address() string {
	return net.JoinHostPort(s.config.Host, strconv.Itoa(int(s.config.Port))) + "/" + cmp.Or(s.config.Database, s.config.User)
}

// namespace returns the schema in Kalam for one of the source.
func (s *settings) namespace(schema string) string {
	if schema == "public" {
		return s.schema
	}
	return schema
}
