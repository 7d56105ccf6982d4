package pgsource

import (
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/service/connector"
)

// The options of libpq that pgconn does not implement are of three kinds.
var (
	// overriddenOptions have no effect on the values that Kalam stores. PGTZ also sets timezone.
	overriddenOptions = []string{"client_encoding", "replication", "timezone"}

	// tuningOptions change neither the server that is reached nor the security of the connection.
	tuningOptions = []string{
		"fallback_application_name", "gssdelegation", "gsslib", "keepalives", "keepalives_count", "keepalives_idle", "keepalives_interval",
		"load_balance_hosts", "sslcompression", "tcp_user_timeout",
	}

	// essentialOptions must not be ignored. Each has the values that describe what Kalam does anyway.
	essentialOptions = map[string][]string{
		"gssencmode": {"disable", "prefer"}, "requiressl": {"0"},
		"ssl_min_protocol_version": {"TLSv1", "TLSv1.1", "TLSv1.2"}, "ssl_max_protocol_version": {"TLSv1.3"},
		"hostaddr": nil, "requirepeer": nil, "sslcrl": nil, "sslcrldir": nil, "sslkeylogfile": nil, "scram_client_key": nil, "scram_server_key": nil,
		"oauth_issuer": nil, "oauth_client_id": nil, "oauth_client_secret": nil, "oauth_scope": nil,
	}
)

// commonOptions are the candidates for a misspelled name.
var commonOptions = strings.Fields(`application_name channel_binding connect_timeout dbname host options passfile password port require_auth
	sslcert sslkey sslmode sslpassword sslrootcert target_session_attrs user`)

// takeUnsupported removes the options that pgconn does not know, and would send to the source as settings.
func takeUnsupported(c *pgconn.Config) map[string]string {
	taken := map[string]string{}
	for name, value := range c.RuntimeParams {
		if name != "options" && name != "application_name" {
			taken[name] = value
			delete(c.RuntimeParams, name)
		}
	}
	return taken
}

// checkConnection refuses a new connection string with an option that would be ignored, or warns if that
// is harmless. A stored string is not checked, because earlier releases have accepted all options.
func (s *settings) checkConnection(c *connector.Change) error {
	if !c.Changes("connection") && !c.Old.Copied { // a restored copy stores a string before it checks it
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(s.unsupported)) {
		value := s.unsupported[name]
		implied, essential := essentialOptions[name]
		switch {
		case slices.Contains(overriddenOptions, name), essential && (value == "" || slices.Contains(implied, value)):
		case slices.Contains(tuningOptions, name):
			c.Warnf("the connection option %s has no effect", name)
		case essential:
			return errEssentialOption(name, implied)
		default:
			return errUnknownOption(name)
		}
	}
	return nil
}

func errEssentialOption(name string, implied []string) error {
	if implied != nil {
		return problem.New(problem.Unsupported, "this value of the connection option %s is not supported", name).WithHint("use %s", strings.Join(implied, " or "))
	}
	return problem.New(problem.Unsupported, "the connection option %s is not supported", name).WithHint("remove it; host names the server, and sslmode=verify-full checks it")
}

// errUnknownOption does not quote the name, which may be a part of a password that lacks its quotes.
func errUnknownOption(name string) error {
	err := problem.New(problem.InvalidParameter, "the connection string has an option that libpq does not know")
	if closest := suggest.Closest(name, commonOptions); closest != "" {
		return err.WithHint("did you mean %s?", closest)
	}
	return err.WithHint("quote or escape the password, and put the settings of the source into options='-c name=value'")
}
