package integration

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/storage/redis/redistest"
	"kalamlog.dev/kalam/test/fixture"
)

// setting is one key of the configuration and what a server does by it that it does not do by
// default.
type setting struct {
	name  string
	value string // as in a TOML file
	check func(s *served)
}

// TestSettings runs servers with settings of their own and looks for what each changes, from
// outside. Those that do not stand in each other's way share a server. A new setting needs a case
// here.
func TestSettings(t *testing.T) {
	suite.Long(t)
	servers := map[string][]setting{
		"doors": doorSettings(t), "tables": tableSettings(t), "limits": limitSettings(), "flush": flushSettings(), "retention": retentionSettings(),
		"memory": memorySettings(), "queries": querySettings(), "bbolt": bboltSettings(), "groups": groupSettings(t), "join": joinSettings(t), "tls": tlsSettings(t),
		"kafka": append(kafkaSettings(), setting{"server.public", strconv.Quote(publicDir(t)), servesApplication}), "sessions": sessionSettings(),
		"sign-up": signupSettings(),
		"password": {
			{"auth.root_password", `"secret"`, openTable},
			{"limits.address_live_queries", "1", func(s *served) { s.refusesStream("", "too many live queries") }},
			{"limits.address_requests", "20", func(s *served) {
				s.until("the address sends too much", func() bool { return strings.Contains(s.body(http.MethodGet, "/health", ""), "may have 20 a second") })
			}},
		},
		"password file": {
			{"auth.root_password_file", strconv.Quote(secretFile(t)), openTable},
			{"limits.address_connections", "1", func(s *served) { s.refusesStream("", "too many connections") }},
		},
		"small": {{"limits.memory", `"512MiB"`, func(s *served) {
			s.want(s.statement(`SELECT length(string_agg(repeat('x', 1000), '')) FROM range(300000)`), "out_of_memory")
		}}},
		"late":      lateStartSettings(t, "server.max_clock_jump", "0"),
		"confirmed": lateStartSettings(t, "server.confirm_date", strconv.Quote(time.Now().Format(time.DateOnly))),
		"crowd": {
			{"limits.address_total_connections", "1", func(s *served) {
				s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY)`)
				s.refusesStream("", "too many connections: an address")
			}},
			{"limits.address_total_requests", "20", func(s *served) {
				s.until("the address sends too much", func() bool {
					return strings.Contains(s.body(http.MethodGet, "/health", ""), "an address may have 20 a second")
				})
			}},
		},
		"budget": {
			{"server.data", strconv.Quote(fixture.Unpack(t, "fatal-entry")), nil},
			{"storage.budget_from", `["1:8"]`, func(s *served) { s.want(s.cell(`SELECT n FROM t`), "20000000") }},
			{"limits.expression_steps", "100000", func(s *served) {
				s.want(s.statement(`UPDATE t SET n = strlen(repeat(body, 100000)) WHERE id = 1`), `"code":"too_expensive"`)
			}},
		},
		"statement": { // a server of its own: on a busy machine any statement can exceed this limit
			{"limits.statement", `"1500ms"`, func(s *served) {
				s.want(s.statement(`SELECT count(*) FROM range(1000000000000) AS r(i) WHERE i % 7 = 3`), `"code":"timeout"`)
			}},
		},
		"transactions": transactionSettings(), "idle": idleSettings(), "expiry": expirySettings(t), "backlog": backlogSettings(t),

		"init": initSettings(t), "read replica": readReplicaSettings(t), "placed": placementSettings(t),
		"patience": append(patienceSettings(), diskSettings(t)...),
	}
	shown := map[string]bool{}
	for _, c := range append(redisSettings("", nil), s3Settings(nil)...) { // TestRedisSettings and TestS3 run them
		shown[c.name] = c.check != nil
	}
	for _, settings := range servers {
		for _, c := range settings {
			shown[c.name] = shown[c.name] || c.check != nil
		}
	}
	for _, k := range config.Keys() {
		if !shown[k.Name] {
			t.Errorf("no case shows what %s changes", k.Name)
		}
	}
	for name, settings := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkSettings(t, settings)
		})
	}
}

// TestRedisSettings is the part of TestSettings that needs redis-server.
func TestRedisSettings(t *testing.T) {
	suite.Needs(t, "redis-server")
	t.Parallel()
	server := redistest.Start(t, redistest.Durable...)
	checkSettings(t, redisSettings(server.URL(), server))
}

// checkSettings starts a server with the settings and runs their checks in order.
func checkSettings(t *testing.T, settings []setting) {
	t.Helper()
	s := startWith(t, settings)
	for _, c := range settings {
		if c.check == nil {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			s.t = t
			c.check(s)
		})
	}
	s.t = t
	s.stop()
}

// startWith serves by a configuration file with the settings.
func startWith(t *testing.T, settings []setting) *served {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "kalam.toml")
	values := map[string]string{"server.data": strconv.Quote(filepath.Join(dir, "data")), "server.http": `"127.0.0.1:0"`, "server.kafka": `""`, "server.postgres": `""`}
	values["s3.metadata_lookup"] = "false"
	values["storage.small_table_rows"] = "0" // scans check the data files
	for _, c := range settings {
		values[c.name] = c.value
	}
	var text strings.Builder
	for name, value := range values {
		fmt.Fprintf(&text, "%s = %s\n", name, value)
	}
	if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := config.Load(config.Sources{File: file})
	if err != nil {
		t.Fatal(err)
	}
	return start(t, c)
}
